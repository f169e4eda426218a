import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { aborted, route } from './routes.js';

const app = new Hono().post('/:action/:id', ({ req }) => route(req.url, aborted(req.raw.signal)));
serve({ fetch: app.fetch, port: Number(process.env.PORT), hostname: '127.0.0.1' });
