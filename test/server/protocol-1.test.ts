import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { RELEASES, release } from '../releases/release.ts';
import { acquireMessage, client, greeted, running } from './setup.ts';

vi.setConfig({ testTimeout: 60_000 });
const soon = (check) => vi.waitFor(check, { timeout: 20_000 });

async function clientOf(release, urls, options = {}) {
  const pawl = await (await release.load('pawl')).connect(urls, options);
  onTestFinished(() => pawl.close());
  return pawl;
}

async function serverOf(release) {
  const engine = (await release.load('pawl/engines/memory')).memoryEngine();
  const server = await (await release.load('pawl/server')).serve({ engine, port: 0, graceMs: 50 });
  onTestFinished(() => server.close());
  return server;
}

describe.each(RELEASES)('a client of %s', (release) => {
  it('C2: keeps its lease beyond the TTL', async () => {
    const clock = new SimulatedClock();
    const { server } = await running({ clock, engine: memoryEngine({ clock }) });
    const pawl = await clientOf(release, server.url, { clock });
    const failures = [];
    pawl.on('renewFailed', (failure) => failures.push(failure));
    const lease = await pawl.acquire('x', { ttlMs: 3000 });
    for (let passedMs = 0; passedMs < 7000; passedMs += 250) {
      await clock.advance(250);
      // A renewal that was due uses the same connection, so this call also waits for it.
      expect((await pawl.inspect('x')).holders).toHaveLength(1);
    }
    expect([lease.held, failures]).toEqual([true, []]);
    await lease.release();
  });

  it('L2: takes turns with a current client, without waiting for a renewal', async () => {
    const { server } = await running();
    const [old, today] = [await clientOf(release, server.url), await client(server.url)];
    const tokens = [];
    const take = (pawl) => pawl.withLock('x', { ttlMs: 600_000 }, ({ token }) => tokens.push(token));
    await Promise.all([old, today, old, today, old, old].map(take));
    expect(new Set(tokens).size).toBe(6);
    expect(tokens).toEqual(tokens.toSorted((a, b) => Number(a - b)));
  });

  it('S6: leaves the queue when its wait ends', async () => {
    const { server } = await running();
    const [old, today] = [await clientOf(release, server.url), await client(server.url)];
    await today.acquire('x');
    expect(await old.tryAcquire('x')).toBeNull();
    const stop = new AbortController();
    const waiting = old.acquire('x', { signal: stop.signal });
    await soon(async () => expect((await old.inspect('x')).waiting).toBe(1));
    stop.abort();
    await expect(waiting).rejects.toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED' });
    expect(await Array.fromAsync(old.list(''))).toMatchObject([{ name: 'x', waiting: 0 }]);
  });

  it('is notified immediately when its lock is broken', async () => {
    const { server } = await running();
    const old = await clientOf(release, server.url);
    const lease = await old.acquire('x', { ttlMs: 600_000 });
    await old.breakLock('x', { token: lease.token, reason: 'it hangs' });
    await soon(() => expect(lease.signal.reason?.message).toContain('it hangs'));
  });

  it('S7: exports a lease, which is resumed once and with a higher token', async () => {
    const { server } = await running();
    const [one, other] = [await clientOf(release, server.url), await clientOf(release, server.url)];
    const lease = await one.acquire('x');
    const text = await lease.export();
    const resumed = await other.resume(text);
    expect(resumed.token).toBeGreaterThan(lease.token);
    await expect(one.resume(text)).rejects.toMatchObject({ code: 'PAWL_NOT_HELD' });
    await resumed.release();
  });

  it('keeps its lease and its place in a queue when its server stops', async () => {
    const engine = memoryEngine();
    const [first, second] = [await running({ engine }), await running({ engine })];
    const old = await clientOf(release, [first.server.url, second.server.url]);
    const lease = await old.acquire('x');
    const next = old.acquire('x');
    await soon(async () => expect((await old.inspect('x')).waiting).toBe(1));
    await first.server.close();
    await lease.release();
    expect((await next).token).toBeGreaterThan(lease.token);
  });
});

describe('protocol 1', () => {
  it('pawl run --server waits for a lock', async () => {
    const { server } = await running();
    const today = await client(server.url);
    const lease = await today.acquire('x');
    const args = ['run', 'x', '--server', server.url, '--ttl', '60s', '--', 'echo', 'done'];
    const run = promisify(execFile)(process.execPath, [release('0.1.0', '4c317ed').bin, ...args]);
    await soon(async () => expect((await today.inspect('x')).waiting).toBe(1));
    await lease.release();
    expect((await run).stdout).toBe('done\n');
  });

  it('a renewal names the locks that the session does not hold', async () => {
    const raw = await greeted((await running()).server.url);
    const session = await raw.session();
    raw.send(acquireMessage(1, session, 'x'));
    await raw.answer(1);
    const gone = [
      { request: 'r1', name: 'y' },
      { request: 'other', name: 'x' },
    ];
    raw.send({
      id: 2,
      method: 'keepAlive',
      params: { session, holds: [{ request: 'r1', name: 'x' }, ...gone] },
    });
    expect((await raw.answer(2)).result).toEqual({ alive: true, gone });
    raw.send({ id: 3, method: 'keepAlive', params: { session, holds: 'x' } });
    expect((await raw.answer(3)).error).toMatchObject({ code: 'PAWL_INVALID_ARGUMENT' });
  });

  it('S6: an acquire that arrives after its cancellation is released, unless the client retried it', async () => {
    const { server } = await running();
    const [earlier, raw, today] = [
      await greeted(server.url),
      await greeted(server.url),
      await client(server.url),
    ];
    const session = await raw.session();
    for (const [id, name] of [
      [1, 'late'],
      [2, 'repeated'],
    ]) {
      raw.send({
        id: id,
        method: 'cancel',
        params: { session, request: `r${id + 2}`, names: [name], forget: false },
      });
      expect((await raw.answer(id)).result).toEqual({ kind: 'cancelled', wasGranted: false });
    }
    earlier.send(acquireMessage(3, session, 'late'));
    raw.send(acquireMessage(4, session, 'repeated'));
    for (const answer of [earlier.answer(3), raw.answer(4)])
      expect((await answer).result.kind).toBe('granted');
    raw.send({ id: 5, method: 'keepAlive', params: { session, holds: [] } });
    await soon(async () =>
      expect(await Array.fromAsync(today.list(''))).toMatchObject([{ name: 'repeated' }]),
    );
  });
});

describe('a current client', () => {
  it('fails with PAWL_PROTOCOL_VERSION on a server of protocol 1', async () => {
    await expect(connect((await serverOf(release('0.1.0', '4c317ed'))).url)).rejects.toMatchObject({
      code: 'PAWL_PROTOCOL_VERSION',
      message: expect.stringContaining('upgrade the server'),
    });
  });

  it('skips a server of protocol 1, and works with one of 0.1.0 (e9f8702)', async () => {
    const pawl = await client([
      (await serverOf(release('0.1.0', '4c317ed'))).url,
      (await serverOf(release('0.1.0', 'e9f8702'))).url,
    ]);
    const lease = await pawl.acquire('x');
    const next = pawl.acquire('x');
    await (await pawl.resume(await lease.export())).release();
    expect((await next).token).toBeGreaterThan(lease.token);
  });
});
