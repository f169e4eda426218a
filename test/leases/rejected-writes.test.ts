import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { StaleTokenError } from '../../src/errors/fence-errors.ts';
import { fileFence } from '../../src/fences/files/index.ts';
import { memoryFence, problemOf } from '../../src/fences/http/index.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import { connect } from '../../src/index.ts';
import { LockNode } from '../../src/node/lock-node.ts';
import { MAX_LOST_GRANTS } from '../../src/node/lost-grants.ts';
import { hashToken } from '../../src/server/index.ts';
import { PREVIOUS } from '../releases/release.ts';
import { client, greeted, running, until } from '../server/setup.ts';

const LATER = 2n ** 62n;
const STALE = { code: 'PAWL_STALE_TOKEN' };

async function connectWithEvents(where) {
  const pawl = await connect(where);
  onTestFinished(() => pawl.close());
  const events = [];
  pawl.on('writeRefused', (event) => events.push(event));
  return { pawl, events };
}

/** A database whose fence has seen a later holder of `x`. */
function overtaken() {
  const db = new DatabaseSync(':memory:');
  sqliteFence(db).raise('x', LATER);
  return db;
}

async function overtakenFile() {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-refused-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  await fileFence(join(folder, 'file')).write(LATER, 'new');
  return join(folder, 'file');
}

async function startConflictServer(problem) {
  const server = createServer((_, response) => {
    response.writeHead(409, { 'content-type': 'application/problem+json' }).end(problem);
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

const WRITES = {
  'lease.transaction': (lease) => lease.transaction(overtaken(), () => {}),
  'lease.fence': async (lease) => {
    const db = overtaken();
    db.exec('BEGIN');
    await lease.fence(db);
  },
  'lease.writeFile': async (lease) => lease.writeFile(await overtakenFile(), 'old'),
  'a file fence by hand': async (lease) => fileFence(await overtakenFile()).write(lease, 'old'),
  'an SQLite fence by hand': async (lease) => sqliteFence(overtaken()).raise('x', lease),
  'a memory fence by hand': async (lease) => {
    const fence = memoryFence();
    fence.raise('x', LATER);
    fence.raise('x', lease);
  },
  'lease.fetch': async (lease) => {
    const refusal = problemOf(new StaleTokenError('x', lease.token, LATER));
    throw await (await lease.fetch(await startConflictServer(JSON.stringify(refusal)))).json();
  },
};

describe('a rejected stale write', () => {
  it.each(Object.keys(WRITES))(
    'S7: through %s emits one writeRefused event, and is recorded in the store by the time the client closes',
    async (how) => {
      const store = new MemoryStore();
      const { pawl, events } = await connectWithEvents(memoryEngine({ store }));
      const lease = await pawl.acquire('x');
      await expect(WRITES[how](lease)).rejects.toMatchObject(STALE);
      await pawl.close();
      expect(events).toMatchObject([
        { name: 'x', token: lease.token, by: 'fence', error: { highest: LATER } },
      ]);
      expect(store.list('refused/', 10)).toHaveLength(1);
    },
  );

  it('under several locks names the lock whose token was stale', async () => {
    const { pawl, events } = await connectWithEvents(memoryEngine());
    const leases = await pawl.acquireAll(['a', 'x']);
    await expect(leases.transaction(overtaken(), () => {})).rejects.toMatchObject(STALE);
    expect(events).toMatchObject([{ name: 'x', token: leases.tokens.get('x') }]);
  });

  it('that the client blocks itself emits an event for each attempt, but stores only one record', async () => {
    const store = new MemoryStore();
    const { pawl, events } = await connectWithEvents(memoryEngine({ store }));
    const lease = await pawl.acquire('x');
    await pawl.breakLock('x', { token: lease.token, reason: 'stuck' });
    await until(() => lease.state === 'lost');
    await Promise.allSettled([1, 2, 3].map(() => lease.transaction(overtaken(), () => {})));
    await pawl.close();
    expect(events.map(({ by, error }) => `${by} ${error.code}`)).toEqual(
      Array(3).fill('client PAWL_LEASE_LOST'),
    );
    expect(store.list('refused/', 10)).toHaveLength(1);
  });

  it('is not reported for an accepted write, a callback error or an unrelated HTTP 409', async () => {
    const { pawl, events } = await connectWithEvents(memoryEngine());
    const lease = await pawl.acquire('y');
    await lease.transaction(overtaken(), () => {});
    await expect(lease.transaction(overtaken(), () => JSON.parse('{'))).rejects.toThrow(SyntaxError);
    for (const body of ['{"code":"OTHER"}', 'null', 'no JSON'])
      expect(await (await lease.fetch(await startConflictServer(body))).text()).toBe(body);
    expect(events).toEqual([]);
  });

  it('keeps its error if the store is down, and the next one is recorded after the outage', async () => {
    const [store, faults] = [new MemoryStore(), new MemoryFaults()];
    const { pawl, events } = await connectWithEvents(memoryEngine({ store, faults }));
    const lease = await pawl.acquire('x');
    faults.unreachable = true;
    await expect(WRITES['lease.transaction'](lease)).rejects.toMatchObject(STALE);
    expect([events.length, store.list('refused/', 10).length]).toEqual([1, 0]);
    faults.unreachable = false;
    await until(async () => {
      await WRITES['lease.transaction'](lease).catch(() => {});
      return store.list('refused/', 10).length === 1;
    });
  });
});

describe('the records of rejected writes', () => {
  it('are limited to MAX_LOST_GRANTS', async () => {
    const store = new MemoryStore();
    const node = new LockNode(memoryEngine({ store }));
    onTestFinished(() => node.close());
    const note = (i) => node.ask({ method: 'noteRefusal', name: `l${i}`, token: 1n, slot: 0 });
    await Promise.all(Array.from({ length: MAX_LOST_GRANTS + 150 }, (_, i) => note(i)));
    await note(-1);
    expect(store.list('refused/', 5000)).toHaveLength(MAX_LOST_GRANTS);
  });

  it('can be written through a server, but only with the acquire permission for the lock', async () => {
    const permissions = [{ prefix: 'x', rights: ['acquire'] }];
    const { server, engine } = await running({ auth: [{ name: 'a', sha256: hashToken('a'), permissions }] });
    const pawl = await client(server.url, { token: 'a' });
    await expect(WRITES['lease.transaction'](await pawl.acquire('x'))).rejects.toMatchObject(STALE);
    await pawl.close();
    const raw = await greeted(server.url, { authorization: 'Bearer a' });
    raw.send({ id: 1, method: 'noteRefusal', params: { name: 'other', token: '1', slot: 0 } });
    expect(await raw.answer(1)).toMatchObject({ error: { code: 'PAWL_FORBIDDEN' } });
    expect(await engine.list('refused/', 10)).toHaveLength(1);
  });

  it('U3: do not break a server of the previous release, whether sent to it or found in its store', async () => {
    const [{ serve }, old] = await Promise.all([
      PREVIOUS.load('pawl/server'),
      PREVIOUS.load('pawl/engines/sqlite'),
    ]);
    const path = `${await overtakenFile()}.db`;
    const engine = await old.sqliteEngine({ path });
    const server = await serve({ engine, port: 0, graceMs: 50, log: () => {} });
    onTestFinished(() => server.close().then(() => engine.close()));
    for (const where of [server.url, path]) {
      const { pawl, events } = await connectWithEvents(where);
      const lease = await pawl.acquire('x');
      await expect(WRITES['lease.transaction'](lease)).rejects.toMatchObject(STALE);
      await lease.release();
      await pawl.close();
      expect(events).toHaveLength(1);
    }
    expect(await engine.list('refused/', 10)).toHaveLength(2);
    await (await (await client(server.url)).acquire('x')).release();
    for (const route of ['overview', 'timeline?lock=x', 'locks'])
      expect((await fetch(`${server.url}/v1/${route}`)).status).toBe(200);
  });
});
