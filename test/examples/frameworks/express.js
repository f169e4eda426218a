import { once } from 'node:events';
import { pipeline } from 'node:stream/promises';
import express from 'express';
import { route } from './routes.js';

express()
  .post('/:action/:id', async (request, response) => {
    const { headers, body } = await route(request.url, once(response, 'close'));
    await pipeline(body, response.setHeaders(headers));
  })
  .listen(process.env.PORT, '127.0.0.1');
