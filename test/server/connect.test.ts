import { execFile } from 'node:child_process';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocketServer } from 'ws';
import { connect } from '../../src/client/connect.ts';
import { open } from '../../src/client/open.ts';
import { MemoryStore, memoryEngine, memoryGuarantees } from '../../src/engines/memory/index.ts';
import type { PawlError } from '../../src/errors/index.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { client, running, until } from './setup.ts';

const code = (value: string) => expect.objectContaining({ code: value });

it('acquires, hands over and releases a lock through a real server connection', async () => {
  const { server } = await running();
  const [a, b] = [await client(server.url), await client(server.url)];
  const first = await a.acquire('x');
  const waiting = b.acquire('x');
  await first.release();
  const second = await waiting;
  expect(second.token).toBeGreaterThan(first.token);
  expect(await a.tryAcquire('x')).toBeNull();
  await second.release();
  expect(a.guarantees).toEqual(memoryEngine().guarantees);
});

it("lists locks across pages, and inspects a holder's token and owner", async () => {
  const { server } = await running();
  const pawl = await client(server.url);
  await Promise.all(Array.from({ length: 250 }, (_, i) => pawl.acquire(`l/${String(i).padStart(3, '0')}`)));
  const names = [];
  for await (const { name } of pawl.list('l/')) names.push(name);
  expect(names).toHaveLength(250);
  expect(names).toEqual([...names].sort());
  const state = await pawl.inspect('l/007');
  expect(state.holders[0]?.token).toBeTypeOf('bigint');
  expect(state.holders[0]?.owner).toMatchObject({ pid: String(process.pid) });
});

async function failure(attempt: Promise<object>): Promise<PawlError> {
  return attempt.then(
    () => Promise.reject(new Error('It was expected to fail and did not.')),
    (error: PawlError) => error,
  );
}

it('C5: errors from a server have the same classes and fields as local ones', async () => {
  const store = new MemoryStore();
  const local = open(memoryEngine({ store }), { maxWaiters: 1 });
  const { server } = await running({ engine: memoryEngine({ store }), limits: { waitersPerLock: 1 } });
  const remote = await client(server.url);
  const held = await local.acquire('x');
  const waiting = local.acquire('x');
  waiting.catch(() => {});
  await until(async () => (await local.inspect('x')).waiting === 1);
  await local.semaphore('s', 2).acquire();
  const attempts: ((pawl: typeof local) => Promise<object>)[] = [
    (pawl) => pawl.acquire('x', { waitMs: 0 }),
    (pawl) => pawl.acquire('x'),
    (pawl) => pawl.acquire('s'),
    async (pawl) => ({ void: await pawl.breakLock('x', { token: held.token + 999n, reason: 'no' }) }),
  ];
  for (const attempt of attempts) {
    const [there, here] = [await failure(attempt(remote)), await failure(attempt(local))];
    expect({ ...there }).toEqual({ ...here });
    expect([there.name, there.message]).toEqual([here.name, here.message]);
    expect(there.constructor).toBe(here.constructor);
    expect(there.stack).toContain(there.message);
  }
  await local.close();
});

it.each(['', 'localhost:7295', 'ftp://h', 'http://user:pw@h', 'http://h?x', 5])(
  'rejects the URL %j',
  async (url) => {
    await expect(connect(url as string)).rejects.toThrow(code('PAWL_INVALID_ARGUMENT'));
  },
);

it('L5: reports an unreachable server as unavailable, not as a held lock', async () => {
  // With port 0, the system could give the same port to another test's server while the client retries.
  const { server } = await running({ port: await freePort() });
  const pawl = await client(server.url);
  await server.close();
  await new Promise((resolve) => setTimeout(resolve, 100));
  await expect(pawl.tryAcquire('x')).rejects.toThrow(
    expect.objectContaining({ code: 'PAWL_ENGINE_UNAVAILABLE', outcome: 'definite' }),
  );
  await expect(connect(server.url)).rejects.toThrow(code('PAWL_ENGINE_UNAVAILABLE'));
}, 90_000);

it("an idle server connection doesn't keep the process alive", async () => {
  const { server } = await running();
  const program = fileURLToPath(new URL('./client-child.ts', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [program, server.url]);
  expect(stdout).toMatch(/^\d+$/);
});

it('a process exits after close(), even if the server never completes the close handshake', async () => {
  const deaf = new WebSocketServer({ port: 0, host: '127.0.0.1' });
  onTestFinished(() => {
    for (const each of deaf.clients) each.terminate();
    deaf.close();
  });
  const limits = { frameBytes: 1024, messagesPerFrame: 10, requestsInFlight: 10 };
  deaf.on('connection', (each) => {
    each.send(
      JSON.stringify([
        {
          event: 'hello',
          protocol: 2,
          guarantees: memoryGuarantees,
          limits,
        },
      ]),
    );
    each.pause();
  });
  await new Promise((resolve) => deaf.once('listening', resolve));
  const program = fileURLToPath(new URL('./closing-child.ts', import.meta.url));
  const { port } = deaf.address() as AddressInfo;
  // The socket library closes an unanswered connection after 30 s. The client must not wait for that.
  const limit = { timeout: 29_000 };
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [program, `http://127.0.0.1:${port}`],
    limit,
  );
  expect(stdout).toBe('closed');
});
