import { copyFileSync, mkdirSync, renameSync } from 'node:fs';
import { createServer } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { serve } from '../../src/server/index.ts';
import { Bench } from '../cli/cli.ts';
import { haveMountNamespaces, inContainer } from '../support/mount-namespace.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { client, running } from './setup.ts';

const bench = new Bench();
const DIFFERENT = {
  code: 'PAWL_STORE_UNUSABLE',
  retryable: false,
  message: expect.stringContaining('have different stores'),
};
const urlAt = (port: number) => `http://127.0.0.1:${port}`;

async function serveFile(path: string, port = 0) {
  const engine = await sqliteEngine({ path });
  const server = await serve({ engine, port, graceMs: 50 });
  const stop = () => server.close().then(() => engine.close());
  onTestFinished(stop);
  return { url: server.url, stop };
}

describe('a list of servers', () => {
  it('S2: is rejected if they have different files, or one has a copy', async () => {
    await (await serveFile(bench.db)).stop();
    copyFileSync(bench.db, bench.path('copy.db'));
    const { url } = await serveFile(bench.db);
    for (const name of ['other.db', 'copy.db'])
      await expect(client([url, (await serveFile(bench.path(name))).url])).rejects.toMatchObject(DIFFERENT);
  });

  it('S2: is rejected if their stores in memory differ, unless a server names none', async () => {
    const store = new MemoryStore();
    const unnamed = Object.assign(memoryEngine(), { storeId: undefined });
    const engines = [memoryEngine({ store }), memoryEngine({ store }), memoryEngine(), unnamed];
    const [one, twin, other, old] = await Promise.all(
      engines.map(async (engine) => (await running({ engine })).server.url),
    );
    await client([one, twin, old]);
    await expect(client([one, twin, other])).rejects.toMatchObject(DIFFERENT);
  });

  it('S2: is rejected at a failover to a server that was down at first', async () => {
    const [first, port] = [await serveFile(bench.db), await freePort()];
    const pawl = await client([first.url, urlAt(port)]);
    await serveFile(bench.path('other.db'), port);
    await first.stop();
    await expect(pawl.acquire('a')).rejects.toMatchObject(DIFFERENT);
  });

  it('is accepted at a failover to a server with a restored backup', async () => {
    const [first, port] = [await serveFile(bench.db), await freePort()];
    const pawl = await client([first.url, urlAt(port)]);
    await first.stop();
    copyFileSync(bench.db, bench.path('backup.db'));
    renameSync(bench.path('backup.db'), bench.db);
    await serveFile(bench.db, port);
    await pawl.withLock('a', () => {});
  });

  it('is accepted if all of them restart with the same new file', async () => {
    const ports = [await freePort(), await freePort()];
    const old = await Promise.all(ports.map((port) => serveFile(bench.db, port)));
    const pawl = await client(ports.map(urlAt));
    await Promise.all(old.map(({ stop }) => stop()));
    await Promise.all(ports.map((port) => serveFile(bench.path('new.db'), port)));
    await expect.poll(() => pawl.withLock('a', () => 'granted')).toBe('granted');
  });

  it("doesn't wait for the handshake of a silent server", async () => {
    const port = await freePort();
    const silent = createServer((socket) => socket.resume().on('error', () => {})).listen(port, '127.0.0.1');
    onTestFinished(() => void silent.close());
    const { url } = await serveFile(bench.db);
    const fromMs = performance.now();
    await client([url, urlAt(port)]);
    expect(performance.now() - fromMs).toBeLessThan(2500);
  });

  it.skipIf(!haveMountNamespaces())(
    'is accepted if containers mount one volume at different paths',
    async () => {
      for (const name of ['volume', 'a', 'b']) mkdirSync(bench.path(name));
      const start = (name: string) => {
        const command = `$PAWL serve --port 0 --db ${bench.path(`${name}/locks.db`)}`;
        return bench.shell(inContainer({ [bench.path('volume')]: bench.path(name) }, command)).url();
      };
      await client([await start('a'), await start('b')]);
    },
  );
});
