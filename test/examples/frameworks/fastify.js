import { once } from 'node:events';
import fastify from 'fastify';
import { route } from './routes.js';

await fastify()
  .post('/:action/:id', (request, reply) => route(request.url, once(reply.raw, 'close')))
  .listen({ port: Number(process.env.PORT), host: '127.0.0.1' });
