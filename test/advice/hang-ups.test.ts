import { once } from 'node:events';
import { createServer, request as httpRequest } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { getRequestListener } from '@hono/node-server';
import express from 'express';
import Fastify from 'fastify';
import { Hono } from 'hono';
import { connect } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';
import { describe, expect, it, onTestFinished } from 'vitest';
import { listen } from '../fences/http/http-servers.ts';
import { quote } from './database-setup.ts';
import { loadSample } from './guide-sample.ts';

const ORDER = { page: 'docs/tasks/entity.md', declares: 'function handleOrder' };
const SIGNAL = { page: 'docs/reference/scaling.md', declares: 'function hangUpSignal' };

/** Gets a function that returns the request's signal, so that a test decides when it is called. @returns the status */
type Route = (signalOf: () => AbortSignal) => Promise<number>;

function honoServer(route: Route) {
  const app = new Hono().post('/', async (c) => {
    await c.req.json();
    return new Response(null, { status: await route(() => c.req.raw.signal) });
  });
  return createServer(getRequestListener(app.fetch, { overrideGlobalObjects: false }));
}

async function expressServer(route: Route) {
  const hangUpSignal = await loadSample(SIGNAL);
  const app = express().post('/', express.json(), async (_, res) => {
    res.status(await route(() => hangUpSignal(res))).end();
  });
  return createServer(app);
}

async function fastifyServer(route: Route) {
  const hangUpSignal = await loadSample(SIGNAL);
  const app = Fastify().post('/', async (_, reply) =>
    reply.code(await route(() => hangUpSignal(reply.raw))).send(),
  );
  await app.ready();
  return app.server;
}

/** Serves the guide's handler, with a lock that the test holds until it calls `open`. */
async function startShop(serverFor, replace = {}) {
  const pawl = await connect(memoryEngine());
  onTestFinished(() => pawl.close({ drainMs: 0 }));
  const blocker = await pawl.acquire('item:1');
  const shop = {
    /** What happens before the handler reads its signal, such as a login. */
    authenticate: async (): Promise<unknown> => undefined,
    reserveItem: async (_lease): Promise<unknown> => ++shop.reserved,
    reserved: 0,
    signals: [] as AbortSignal[],
    /** What the handler has returned, even if nobody received it. */
    statuses: [] as number[],
    /** The connections that have closed on the server's side. */
    closed: 0,
    open: () => blocker.release(),
    untilWaiting: (count: number) =>
      expect.poll(async () => (await pawl.inspect('item:1')).waiters).toHaveLength(count),
    order() {
      const headers = { 'Content-Type': 'application/json' };
      const request = httpRequest(url, { method: 'POST', headers, agent: false }).end('{}');
      const status = once(request, 'response').then(
        ([response]) => response.resume().statusCode,
        () => 'hung up',
      );
      return { status, hangUp: () => request.destroy() };
    },
  };
  const reserveItem = (lease) => shop.reserveItem(lease);
  const handleOrder = await loadSample({ ...ORDER, replace }, { pawl, reserveItem });
  const server = await serverFor(async (signalOf) => {
    await shop.authenticate();
    const signal = signalOf();
    shop.signals.push(signal);
    const { status } = await handleOrder({ signal }, 1);
    shop.statuses.push(status);
    return status;
  });
  server.on('connection', (socket) => socket.on('close', () => shop.closed++));
  const { url, close } = await listen(server);
  onTestFinished(close);
  return shop;
}

/** Queues three orders, and hangs up the first two. @returns the shop, and the order that still waits */
async function spike(serverFor, replace?) {
  const shop = await startShop(serverFor, replace);
  const abandoned = [shop.order(), shop.order()];
  await shop.untilWaiting(2);
  const patient = shop.order();
  await shop.untilWaiting(3);
  for (const { hangUp } of abandoned) hangUp();
  await expect.poll(() => shop.closed).toBe(2);
  return { shop, patient };
}

describe.each([
  ['Hono', honoServer],
  ['Express', expressServer],
  ['Fastify', fastifyServer],
])("the request's signal in %s (docs/tasks/entity.md, docs/reference/scaling.md)", (_, serverFor) => {
  it('removes the clients that hang up from the queue, and no others', async () => {
    const { shop, patient } = await spike(serverFor);
    await shop.untilWaiting(1);
    await shop.open();
    expect([await patient.status, shop.reserved, shop.statuses]).toEqual([200, 1, [503, 503, 200]]);
    await expect.poll(() => shop.closed).toBe(3);
    expect(shop.signals.map(({ aborted }) => aborted)).toEqual([true, true, false]);
  });

  it('keeps a client out of the queue if it has hung up before the handler reads the signal', async () => {
    const shop = await startShop(serverFor);
    shop.authenticate = () => {
      order.hangUp();
      return expect.poll(() => shop.closed).toBe(1);
    };
    const order = shop.order();
    await expect.poll(() => shop.statuses).toEqual([503]);
  });

  it('lets a callback that has begun finish under its lock', async () => {
    const shop = await startShop(serverFor);
    await shop.open();
    let after: unknown;
    shop.reserveItem = async (lease) => {
      order.hangUp();
      await expect.poll(() => shop.signals[0].aborted).toBe(true);
      await sleep(20);
      after = [lease.held, lease.signal.aborted, lease.finishRequested.aborted];
      return 1;
    };
    const order = shop.order();
    await expect.poll(() => shop.statuses).toEqual([200]);
    expect(after).toEqual([true, false, false]);
  });
});

it('without the signal, an order waits for those whose clients have hung up (docs/tasks/entity.md)', async () => {
  const { shop, patient } = await spike(honoServer, { '{ signal: request.signal }': '{}' });
  await shop.open();
  expect([await patient.status, shop.reserved]).toEqual([200, 3]);
});

it("Fastify's own signal ends the wait of a client that is still there (docs/reference/scaling.md)", async () => {
  const shop = await startShop(async (route) => {
    const app = Fastify().post('/', async ({ signal }, reply) =>
      reply.code(await route(() => signal)).send(),
    );
    await app.ready();
    return app.server;
  });
  expect(await shop.order().status).toBe(503);
});

it('with maxWaiters, the excess orders get a 503, and the others succeed (docs/reference/scaling.md)', async () => {
  const pawl = await connect(memoryEngine());
  onTestFinished(() => pawl.close());
  const limits = quote('reference/scaling', /as in `\{ signal, (.+?) \}`/);
  const replace = { 'request.signal': `request.signal, ${limits}` };
  const handleOrder = await loadSample({ ...ORDER, replace }, { pawl, reserveItem: () => 1 });
  const orders = Array.from({ length: 15 }, () => handleOrder(new Request('http://shop.example'), 1));
  const statuses = (await Promise.all(orders)).map(({ status }) => status);
  expect(statuses).toEqual([...Array(11).fill(200), ...Array(4).fill(503)]);
});
