import { expect, it } from 'vitest';
import { ask, running, until } from './setup.ts';

async function session(url: string): Promise<string> {
  return String((await ask(url, 'POST', '/v1/sessions', { ttlMs: 10_000 })).body.session);
}

it('J1: by HTTP, a tick of a job is done once, and those who wait to take over are told so', async () => {
  const { server } = await running();
  const acquire = async (request: string, tick: object, waitMs = 0) =>
    ask(server.url, 'POST', '/v1/locks/job/acquire', {
      session: await session(server.url),
      request,
      tick,
      waitMs,
    });
  const done = { status: 409, body: { code: 'PAWL_TICK_DONE', lock: 'job', retryable: false } };
  expect((await acquire('a', { atMs: 1 })).status).toBe(200);
  expect(await acquire('b', { atMs: 1 })).toMatchObject(done);
  expect((await acquire('c', { atMs: -1 })).status).toBe(400);

  const id = { session: await session(server.url), request: 'd' };
  const url = `${server.url}/v1/locks/other`;
  const tick = { atMs: 5, takeOver: true };
  const { token } = (await ask(server.url, 'POST', '/v1/locks/other/acquire', { ...id, tick })).body;
  const second = { session: await session(server.url), request: 'e', tick, waitMs: 10_000 };
  const waiting = ask(server.url, 'POST', '/v1/locks/other/acquire', second);
  await until(async () => (await ask(server.url, 'GET', '/v1/locks/other')).body.waiting === 1);
  await ask(server.url, 'POST', '/v1/locks/other/release', { ...id, token, doneTickMs: 5 });
  expect(await waiting).toMatchObject({ status: 409, body: { code: 'PAWL_TICK_DONE' } });
  expect(await (await fetch(url)).json()).toMatchObject({ holders: [], waiting: 0, doneTickMs: 5 });
});
