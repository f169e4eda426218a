import { etcdEngine } from '../../src/engines/etcd/index.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { postgresEngine } from '../../src/engines/postgres/index.ts';
import { redisEngine } from '../../src/engines/redis/index.ts';
import { redlock } from '../../src/engines/redlock/index.ts';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { zookeeperEngine } from '../../src/engines/zookeeper/index.ts';
import { connect, type Pawl } from '../../src/index.ts';
import { serve } from '../../src/server/index.ts';

export const engine = memoryEngine();
export const url = 'http://127.0.0.1:1';

/**
 * The right name of an option, and a call with a wrong name. The compiler must refuse each call too. Otherwise it reports an
 * unused `@ts-expect-error`.
 */
export const CALLS: readonly (readonly [right: string, call: (pawl: Pawl) => unknown])[] = [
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
  ['takeOver', (pawl) => pawl.oncePer('x', { exactly: 1 }, () => {}, { takeover: true })],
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
