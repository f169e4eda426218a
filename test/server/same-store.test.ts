import { copyFileSync, mkdirSync, renameSync } from 'node:fs';
import { createServer } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { serve } from '../../src/server/index.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { Bench } from '../cli/cli.ts';
import { holdingProxy } from '../support/holding-proxy.ts';
import { haveMountNamespaces, inContainer } from '../support/mount-namespace.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { client, running } from './setup.ts';

const bench = new Bench();
const DIFFERENT = {
  code: 'PAWL_STORE_UNUSABLE',
  retryable: false,
  message: expect.stringContaining('have different stores'),
};
const PATIENTLY = { timeout: 15_000 };
const urlAt = (port: number) => `http://127.0.0.1:${port}`;

async function serveFile(path: string, port = 0) {
  const engine = await sqliteEngine({ path });
  const server = await serve({ engine, port, graceMs: 50 });
  const stop = () => server.close().then(() => engine.close());
  onTestFinished(stop);
  return { url: server.url, stop };
}

/** Starts a server whose store poses as a shared database. */
async function serveDatabase(store: MemoryStore, options = {}) {
  const engine = memoryEngine({ store });
  onTestFinished(() => engine.close());
  Object.defineProperty(engine, 'guarantees', { value: { ...engine.guarantees, engine: 'custom' } });
  return { engine, ...(await running({ engine, ...options })).server };
}

/** The error of a call, or `undefined` if it works. */
const errorOf = (pawl) =>
  pawl.inspect('a').then(
    () => undefined,
    (error) => error,
  );

describe('a list of servers', () => {
  it('S2: is rejected if they have different databases of one kind', async () => {
    const store = new MemoryStore();
    const [one, twin, other] = await Promise.all(
      [store, store, new MemoryStore()].map((each) => serveDatabase(each)),
    );
    await client([one.url, twin.url]);
    await expect(client([one.url, twin.url, other.url])).rejects.toMatchObject(DIFFERENT);
  });

  it('S2: is rejected if two other servers differ, although the first names no store', async () => {
    const { server } = await running({ engine: Object.assign(memoryEngine(), { storeId: undefined }) });
    const others = [(await running()).server.url, (await running()).server.url];
    await expect(client([server.url, ...others])).rejects.toMatchObject(DIFFERENT);
  });

  it('S2: is rejected when a slow server responds, and accepted again once that server has stopped', async () => {
    const [near, far] = [await serveDatabase(new MemoryStore()), await serveDatabase(new MemoryStore())];
    let gate = Promise.withResolvers<void>();
    const { port } = await holdingProxy(far.port, () => gate.promise);
    const pawl = await client([near.url, urlAt(port)]);
    const lease = await pawl.acquire('a', { ttlMs: 1500 });
    gate.resolve();
    await expect.poll(() => errorOf(pawl), PATIENTLY).toMatchObject(DIFFERENT);
    // The next check gets no response in time either, and must not forget the last one.
    gate = Promise.withResolvers();
    await expect.poll(() => lease.signal.aborted, PATIENTLY).toBe(true);
    expect(await errorOf(pawl)).toMatchObject(DIFFERENT);
    await far.close();
    gate.resolve();
    await expect.poll(() => errorOf(pawl), PATIENTLY).toBeUndefined();
  }, 30_000);

  it('S2: is rejected when a server with another store starts later', async () => {
    const port = await freePort();
    const pawl = await client([(await serveFile(bench.db)).url, urlAt(port)]);
    await serveFile(bench.path('other.db'), port);
    await expect.poll(() => errorOf(pawl), PATIENTLY).toMatchObject(DIFFERENT);
  });

  it('keeps its leases when a server with the same store starts later, and fails over to it', async () => {
    const [store, port] = [new MemoryStore(), await freePort()];
    const first = await serveDatabase(store);
    const pawl = await client([first.url, urlAt(port)]);
    const lease = await pawl.acquire('a');
    await serveDatabase(store, { port });
    await first.close();
    await lease.release();
    await pawl.close();
  });

  it('agrees again after its database was emptied', async () => {
    const [store, clock] = [new MemoryStore(), new SimulatedClock()];
    const first = await serveDatabase(store, { clock });
    const idAt = async ({ url }) => (await fetch(`${url}/livez`)).headers.get('pawl-store-id');
    const empty = () =>
      first.engine.commit([{ conditions: [], alive: [], puts: [], deletes: ['store/id'], messages: [] }]);
    const id = await idAt(first);
    expect(id).toMatch(/^[\da-f]{16}$/);
    await empty();
    await clock.advance(2000);
    await expect.poll(() => store.list('store/', 1)).toHaveLength(1);
    expect(await idAt(await serveDatabase(store, { clock }))).toBe(id);
    // This time, a new server gets there first.
    await empty();
    const newId = await idAt(await serveDatabase(store, { clock }));
    await clock.advance(2000);
    await expect.poll(() => idAt(first)).toBe(newId);
  });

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
