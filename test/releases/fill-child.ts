/** `fill-child.ts RELEASE STORE TTL_MS`: stores something of every kind with a release, prints what it stored, and dies holding it. */
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { openWith } from './stores.ts';

const [release, store, heldMs] = [process.argv[2], JSON.parse(process.argv[3]), Number(process.argv[4])];
const { pawl, raise, once } = await openWith(release, store);
const settings = { ttlMs: heldMs, waitMs: 30_000 };
const tokens = {};

const used = await pawl.acquire('used', settings);
await used.release();
tokens.used = used.token;
for (const resource of ['invoice:42', '{user:1}:cart']) await raise(resource, 2n ** 53n + 1n);
await once('sent', () => 'first');
await once('crashed', () => Promise.reject(new Error('crash'))).catch(() => {});
await pawl.oncePer?.('report', 1000, () => {});

tokens.broken = (await pawl.acquire('broken', settings)).token;
await pawl.breakLock('broken', { token: tokens.broken, reason: 'it hangs' });
tokens.held = (await pawl.acquire('held', { ...settings, owner: { host: 'old' } })).token;
pawl.acquire('held', { ttlMs: heldMs }).catch(() => {});
while ((await pawl.inspect('held')).waiting === 0) await sleep(20);
tokens.shared = (await pawl.acquire('shared', { ...settings, mode: 'shared' })).token;
tokens.pool = (await pawl.semaphore('pool', 2).acquire(settings)).token;
const handedOver = await pawl.acquire('exported', settings);
tokens.exported = handedOver.token;
const exported = await handedOver.export();
tokens.expiring = (await pawl.acquire('expiring', { ...settings, ttlMs: 4000, lockDelayMs: 4000 })).token;

const facts = { tokens, exported, hasJob: pawl.oncePer !== undefined };
writeSync(
  1,
  JSON.stringify(facts, (_, value) => (typeof value === 'bigint' ? `${value}` : value)),
);
process.kill(process.pid, 'SIGKILL');
