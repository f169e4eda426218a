import { expect, it } from 'vitest';
import { etcdEngine } from '../../src/engines/etcd/index.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { postgresEngine } from '../../src/engines/postgres/index.ts';
import { redisEngine } from '../../src/engines/redis/index.ts';
import { redlock } from '../../src/engines/redlock/index.ts';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { zookeeperEngine } from '../../src/engines/zookeeper/index.ts';
import { connect, type Pawl } from '../../src/index.ts';
import { serve } from '../../src/server/index.ts';
import { ask, running } from '../server/setup.ts';

const engine = memoryEngine();
const url = 'http://127.0.0.1:1';

/**
 * The right name of an option, and a call with a wrong name. The compiler must refuse each call too. Otherwise it reports an
 * unused `@ts-expect-error`.
 */
const CALLS: readonly (readonly [right: string, call: (pawl: Pawl) => unknown])[] = [
  // @ts-expect-error
  ['maxWaiters', () => connect(engine, { maxWaiter: 5 })],
  // @ts-expect-error
  ['token', () => connect(url, { tokens: 'x' })],
  // @ts-expect-error
  ['ca', () => connect(url, { tls: { caFile: 'x' } })],
  // @ts-expect-error
  ['ttlMs', (pawl) => pawl.acquire('x', { ttl: 500 })],
  // @ts-expect-error
  ['waitMs', (pawl) => pawl.acquire('x', { wait: 500 })],
  // @ts-expect-error
  ['ttlMs', (pawl) => pawl.tryAcquire('x', { ttl: 500 })],
  // @ts-expect-error
  ['lockDelayMs', (pawl) => pawl.withLock('x', { lockDelay: 500 }, () => {})],
  // @ts-expect-error
  ['ttlMs', (pawl) => pawl.semaphore('x', 2).withPermit({ ttl: 500 }, () => {})],
  // @ts-expect-error
  ['mode', (pawl) => pawl.acquireAll([{ name: 'x', modes: 'shared' }])],
  // @ts-expect-error
  ['ttlMs', (pawl) => pawl.elect('x', { ttl: 500 }, () => {})],
  // @ts-expect-error
  ['takeOver', (pawl) => pawl.oncePer('x', 1, () => {}, { takeover: true })],
  // @ts-expect-error
  ['everyMs', (pawl) => pawl.watch('x', { every: 500 }).next()],
  // @ts-expect-error
  ['reason', (pawl) => pawl.breakLock('x', { token: 1n, reason: 'x', reasons: 'x' })],
  // @ts-expect-error
  ['graceMs', () => serve({ engine, grace: 5 })],
  // @ts-expect-error
  ['watches', () => serve({ engine, limits: { watch: 5 } })],
  // @ts-expect-error
  ['clock', () => memoryEngine({ clocks: 5 })],
  // @ts-expect-error
  ['busyTimeoutMs', () => sqliteEngine({ path: 'x', busyTimeout: 5 })],
  // @ts-expect-error
  ['schema', () => postgresEngine({ schemas: 'x' })],
  // @ts-expect-error
  ['prefix', () => redisEngine({ prefixes: 'x' })],
  // @ts-expect-error
  ['endpoints', () => etcdEngine({ endpoint: 'x' })],
  // @ts-expect-error
  ['minTtlMs', () => zookeeperEngine({ connect: 'x', minTtl: 5 })],
  // @ts-expect-error
  ['retryDelayMs', () => redlock({ retryDelay: 5 })],
];

it.each(CALLS)('an option with a wrong name is refused: the right one is %s', async (right, call) => {
  await using pawl = await connect(memoryEngine());
  await expect((async () => call(pawl))()).rejects.toMatchObject({
    code: 'PAWL_UNKNOWN_OPTION',
    message: expect.stringContaining(`did you mean ${right}?`),
  });
});

it('an option that is like no other: the message says which there are', async () => {
  await using pawl = await connect(memoryEngine());
  const settings = { timeout: 5 } as object;
  const message = 'There is no option "timeout"; use one of these: ttlMs, waitMs, ';
  await expect(pawl.acquire('x', settings)).rejects.toThrow(message);
  // A store does not accept options of a server.
  await expect(connect(engine, { token: 'x' })).rejects.toThrow('There is no option "token"');
});

it.each([
  ['sessions', { ttl: 500 }, 'ttlMs'],
  ['sessions/s/keepalive', { request: [] }, 'requests'],
  ['locks/x/acquire', { session: 's', request: 'r', wait: 500 }, 'waitMs'],
  ['locks/x/release', { session: 's', request: 'r', tokens: '1' }, 'token'],
  ['locks/x/break', { token: '1', reasons: 'x' }, 'reason'],
])('by HTTP: POST %s %o', async (path, body, right) => {
  const { server } = await running();
  const { status, body: problem } = await ask(server.url, 'POST', `/v1/${path}`, body);
  expect({ status, ...(problem as object) }).toMatchObject({
    status: 400,
    code: 'PAWL_UNKNOWN_OPTION',
    detail: expect.stringContaining(`did you mean ${right}?`),
  });
});
