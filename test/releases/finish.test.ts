import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { client, running, until } from '../server/setup.ts';
import { release, releasesFrom } from './release.ts';

function file(): string {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-finish-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return join(folder, 'locks.db');
}

async function oldClient(where: string, from = release('0.1.0', '811f433')) {
  const pawl = await (await from.load('pawl')).connect(where);
  onTestFinished(() => pawl.close());
  return pawl;
}

async function oldServer(): Promise<string> {
  const engine = (await release('0.1.0', '811f433').load('pawl/engines/memory')).memoryEngine();
  const server = await (await release('0.1.0', '811f433').load('pawl/server')).serve({
    engine,
    port: 0,
    graceMs: 50,
    log: () => {},
  });
  onTestFinished(() => server.close());
  return server.url;
}

describe('U3: finish requests with earlier releases', () => {
  it.each([
    ...releasesFrom(release('0.1.0', '811f433')).map((release) => ['a store', release, async () => file()]),
    ...releasesFrom(release('0.1.0', 'e9f8702')).map((release) => [
      'a server',
      release,
      async () => (await running()).server.url,
    ]),
  ])(
    'on %s, a holder running %s is unaffected by a finish request, but can be preempted',
    async (_, release, place) => {
      const where = await place();
      const [old, pawl] = [await oldClient(where, release), await client(where)];
      const [kept, preempted] = [await old.acquire('kept'), await old.acquire('preempted')];
      expect(await pawl.requestFinish('kept')).toBe(1);
      expect((await old.inspect('kept')).holders).toMatchObject([{ token: kept.token }]);
      await pawl.acquire('preempted', { preemptAfterMs: 50 });
      await until(() => preempted.signal.aborted);
      expect(preempted.signal.reason.message).toContain('preempted it');
      await kept.release();
      expect((await pawl.inspect('kept')).holders).toEqual([]);
    },
  );

  it('a node of 0.1.0 (811f433e) preserves a finish request, and does not pass it to the next holder', async () => {
    const where = file();
    const [old, pawl] = [await oldClient(where), await client(where)];
    const lease = await pawl.acquire('x');
    await pawl.requestFinish('x');
    const next = old.acquire('x');
    await until(async () => (await pawl.inspect('x')).waiting === 1);
    expect((await pawl.inspect('x')).holders[0].finishRequested).toBe(true);
    await lease.release();
    await next;
    expect((await pawl.inspect('x')).holders[0]).not.toHaveProperty('finishRequested');
  });

  it('with a server of 0.1.0 (811f433e), finish requests and preemption ask for an upgrade, but maxHoldMs works', async () => {
    const pawl = await client(await oldServer());
    const lease = await pawl.acquire('x');
    await expect(pawl.requestFinish('x')).rejects.toThrow(/^requestFinish .* Upgrade the server/);
    await expect(pawl.acquire('x', { preemptAfterMs: 0 })).rejects.toThrow(
      /^preemptAfterMs .* Upgrade the server/,
    );
    expect(lease.held).toBe(true);
    const hung = pawl.withLock('y', { maxHoldMs: 10, lockDelayMs: 60_000 }, () => new Promise(() => {}));
    await expect(hung).rejects.toThrow(/maxHoldMs/);
    expect(await pawl.tryAcquire('y')).toBeNull();
  });

  it('0.1.0 (811f433e) can resume a lease that has maxHoldMs', async () => {
    const where = file();
    const lease = await (await client(where)).acquire('x', { maxHoldMs: 60_000 });
    expect((await (await oldClient(where)).resume(await lease.export())).held).toBe(true);
  });
});
