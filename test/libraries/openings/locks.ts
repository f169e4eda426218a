import assert, { AssertionError } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { connect } from 'pawl';

const rivals = new Map();

/** Lets a rival take a new lock without going through a relay. All rows of a process share that client. */
export async function heldByRival(url: string): Promise<string> {
  if (!rivals.has(url)) rivals.set(url, connect(url, { log() {} }));
  const name = randomUUID();
  await (await rivals.get(url)).acquire(name, { ttlMs: 600_000 });
  return name;
}

/** Reads the rival's lock, waits for it, which opens the connection for notifications, and takes a free one. */
export async function useLocks(pawl, held: string): Promise<void> {
  const calls = [
    pawl.inspect(held).then(({ holders }) => assert.equal(holders.length, 1, "the rival's lock looks free")),
    pawl.acquire(held, { waitMs: 1000 }).then(
      () => assert.fail("the rival's lock was granted"),
      (error) => error.code === 'PAWL_ACQUIRE_TIMEOUT' || Promise.reject(error),
    ),
    pawl.withLock(randomUUID(), { waitMs: 5000 }, () => {}),
  ];
  for (const { reason } of await Promise.allSettled(calls))
    if (reason instanceof AssertionError) throw reason;
  await Promise.all(calls);
}
