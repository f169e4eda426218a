import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { newPath } from '../engines/sqlite/sqlite-fixture.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';

const REJECTED = { code: 'PAWL_LEASE_LOST', retryable: true, finished: false };
const REPORTED = { code: 'PAWL_LEASE_LOST', finished: true, value: 'value' };
const FENCED = { fenced: true };

const server = new PostgresServer();
beforeAll(() => havePostgres() && server.start(), 60_000);
afterAll(() => havePostgres() && server.stop());

function sqlite(): DatabaseSync {
  const db = new DatabaseSync(':memory:');
  db.exec('CREATE TABLE note (text text)');
  onTestFinished(() => db.close());
  return db;
}

const INSERT = "INSERT INTO note VALUES ('late')";

/** The ways to write. Each runs `meanwhile` in the middle of its write if it can, and tells whether anything was written. */
const WRITES = {
  'a transaction': () =>
    inPostgres((db, lease, meanwhile) => lease.transaction(db, (tx) => tx.query(INSERT).then(meanwhile))),
  'lease.fence': () =>
    inPostgres(async (db, lease) => {
      await db.query('BEGIN');
      try {
        await lease.fence(db);
        await db.query(`${INSERT}; COMMIT`);
      } catch (error) {
        await db.query('ROLLBACK');
        throw error;
      }
    }),
  async 'a synchronous transaction'() {
    const db = sqlite();
    return {
      write: (lease) => lease.transaction(db, () => db.exec(INSERT)),
      isWritten: async () => db.prepare('SELECT 1 FROM note').get() !== undefined,
    };
  },
  async writeFile() {
    const path = newPath();
    return {
      write: (lease, meanwhile?) => lease.writeFile(path, async () => (await meanwhile?.()) ?? 'late'),
      isWritten: async () => existsSync(path),
    };
  },
};

async function inPostgres(write) {
  const db = new pg.Client(`postgres://postgres@127.0.0.1:${server.port}/postgres`);
  await db.connect();
  onTestFinished(() => db.end());
  await db.query(
    'DROP TABLE IF EXISTS note; CREATE TABLE note (text text); DROP SCHEMA IF EXISTS pawl_fence CASCADE',
  );
  return {
    write: (lease, meanwhile?) => write(db, lease, meanwhile),
    isWritten: async () => (await db.query('SELECT 1 FROM note')).rows.length > 0,
  };
}

/** Two clients. The first loses the lock `x` through an outage with `lose`, or to an operator with `force`. */
function setUp() {
  const world = new World();
  const [a, b] = [world.process(), world.process()];
  const lose = async (meanwhile?) => {
    a.faults.unreachable = true;
    a.faults.onMessage = () => 0;
    await meanwhile?.();
    await world.advance(11_000);
    a.faults.unreachable = false;
    a.faults.onMessage = undefined;
  };
  const force = async () => {
    const [{ token, slot }] = (await b.pawl.inspect('x')).holders;
    await b.pawl.breakLock('x', { token, slot, reason: 'a test' });
    await world.advance(100);
  };
  /** Drops the store's messages, so that only the next renewal shows what has happened. */
  const miss = async (meanwhile) => {
    a.faults.onMessage = () => 0;
    await meanwhile();
    await world.advance(4000);
  };
  return { world, a, b, lose, force, miss };
}

describe.skipIf(!havePostgres()).each(Object.entries(WRITES))(
  'with fenced: true, %s under a lost lease',
  (_, prepare) => {
    it('S7: is saved if nobody else has the lock', async () => {
      const [{ a, lose }, { write, isWritten }] = [setUp(), await prepare()];
      await a.pawl.withLock('x', FENCED, (lease) => lose().then(() => write(lease)));
      expect(await isWritten()).toBe(true);
    });

    it.each([
      ['has heard of it', ({ force }) => force(), 'a test'],
      ['has only noticed at its renewal', ({ miss, force }) => miss(force), 'force-released'],
      ['was cut off until its lease expired', ({ lose, force }) => lose(force), 'force-released'],
    ])(
      'C6: is rejected after a forced release if the holder %s (docs/troubleshooting.md)',
      async (_, end, why) => {
        const [scene, { write, isWritten }] = [setUp(), await prepare()];
        const late = scene.a.pawl.withLock('x', FENCED, (lease) => end(scene).then(() => write(lease)));
        await expect(late).rejects.toMatchObject({ ...REJECTED, message: expect.stringContaining(why) });
        expect(await isWritten()).toBe(false);
      },
    );

    it("C6: is rejected if the next holder hasn't used the fence yet", async () => {
      const [{ a, b, lose }, { write, isWritten }] = [setUp(), await prepare()];
      const rejections = [];
      a.pawl.on('writeRefused', ({ by }) => rejections.push(by));
      const late = a.pawl.withLock('x', FENCED, async (lease) => {
        await lose();
        await b.pawl.acquire('x');
        await write(lease);
      });
      await expect(late).rejects.toMatchObject(REJECTED);
      expect([await isWritten(), rejections]).toEqual([false, ['client']]);
    });

    it("C6: is rejected if the store can't be reached", async () => {
      const [{ a, lose }, { write, isWritten }] = [setUp(), await prepare()];
      const late = a.pawl.withLock('x', FENCED, async (lease) => {
        await lose();
        a.faults.unreachable = true;
        await write(lease).finally(() => (a.faults.unreachable = false));
      });
      await expect(late).rejects.toMatchObject(REJECTED);
      expect(await isWritten()).toBe(false);
    });

    it('S7: throws StaleTokenError if the next holder has used the fence', async () => {
      const [{ a, b, lose }, { write }] = [setUp(), await prepare()];
      const late = a.pawl.withLock('x', FENCED, async (lease) => {
        await lose();
        await write(await b.pawl.acquire('x'));
        await write(lease);
      });
      await expect(late).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
    });
  },
);

it.skipIf(!havePostgres()).each([
  ['a transaction', FENCED],
  ['a transaction', {}],
  ['writeFile', FENCED],
  ['writeFile', {}],
])('C6: %s with %j is undone if the lock is force-released during it', async (kind, options) => {
  const [{ a, force }, { write, isWritten }] = [setUp(), await WRITES[kind]()];
  await expect(a.pawl.withLock('x', options, (lease) => write(lease, force))).rejects.toMatchObject(REJECTED);
  expect(await isWritten()).toBe(false);
});

describe.skipIf(!havePostgres()).each(['a transaction', 'writeFile'])('%s without fenced', (kind) => {
  it('C6: is undone if only a renewal has shown the forced release', async () => {
    const [{ a, force, miss }, { write, isWritten }] = [setUp(), await WRITES[kind]()];
    const call = a.pawl.withLock('x', (lease) => write(lease, () => miss(force)));
    await expect(call).rejects.toMatchObject(REJECTED);
    expect(await isWritten()).toBe(false);
  });
});

describe('with fenced: true', () => {
  it.skipIf(!havePostgres()).each([
    ['a transaction', 'before'],
    ['a transaction', 'during'],
    ['writeFile', 'before'],
    ['writeFile', 'during'],
  ])('C6: %s is undone if the lock is taken during it, and was lost %s it', async (kind, when) => {
    const [{ a, b, lose }, { write, isWritten }] = [setUp(), await WRITES[kind]()];
    const late = a.pawl.withLock('x', FENCED, async (lease) => {
      if (when === 'before') await lose();
      await write(lease, async () => {
        if (when === 'during') await lose();
        await b.pawl.acquire('x');
      });
    });
    await expect(late).rejects.toMatchObject(REJECTED);
    expect(await isWritten()).toBe(false);
  });

  it.each([
    ['fetch', (lease) => lease.fetch('data:,')],
    ['lease.fence in a synchronous transaction', (lease) => lease.fence(sqlite())],
  ])('C6: %s is rejected under any lost lease', async (_, write) => {
    const { a, lose } = setUp();
    const late = a.pawl.withLock('x', FENCED, (lease) => lose().then(() => write(lease)));
    await expect(late).rejects.toMatchObject(REJECTED);
  });

  it.each([
    ['a list', (pawl, write) => pawl.withLock(['w', 'x'], FENCED, write)],
    [
      'a list that shares the lease of a surrounding call',
      (pawl, write) =>
        pawl.withLock('x', FENCED, () => pawl.withLock(['x', 'y'], { reentrant: true }, write)),
    ],
    ['a shared lock', (pawl, write) => pawl.withLock('x', { ...FENCED, mode: 'shared' }, write)],
    ['a job', (pawl, write) => pawl.oncePer('x', { exactly: 1 }, write, FENCED)],
  ])('C6: a late transaction of %s is rejected if one lock has a new holder', async (_, run) => {
    const { a, b, lose } = setUp();
    const late = run(a.pawl, async (lease) => {
      await lose();
      await b.pawl.acquire('x');
      await lease.transaction(sqlite(), () => expect.unreachable());
    });
    await expect(late).rejects.toMatchObject(REJECTED);
  });

  it("C6: a permit's late transaction only depends on its own slot", async () => {
    const { a, b, lose } = setUp();
    await a.pawl.semaphore('x', 2).withPermit(FENCED, async (lease) => {
      await b.pawl.semaphore('x', 2).acquire();
      await lose();
      expect(await lease.transaction(sqlite(), () => 'saved')).toBe('saved');
      await b.pawl.semaphore('x', 2).acquire();
      await expect(lease.transaction(sqlite(), () => 'saved')).rejects.toMatchObject(REJECTED);
    });
  });

  it('C6: a late transaction is rejected if a waiter is about to get the lock', async () => {
    const { world, a, b, lose } = setUp();
    const late = a.pawl.withLock('x', { ...FENCED, lockDelayMs: 5000 }, async (lease) => {
      void b.pawl.acquire('x').catch(() => {});
      await lose();
      await lease.transaction(sqlite(), () => expect.unreachable());
    });
    await expect(late).rejects.toMatchObject(REJECTED);
    await world.advance(6000);
  });

  it('C6: a late transaction is rejected in an outage, where the client would never hear of the next holder', async () => {
    const { world, a } = setUp();
    const late = a.pawl.withLock('x', { ...FENCED, ttlMs: 300 }, async (lease) => {
      a.faults.unreachable = true;
      await sleep(a.clock, 1000);
      await lease.transaction(sqlite(), () => expect.unreachable());
    });
    expect(await world.failure(late)).toMatchObject(REJECTED);
  });
});

describe('a callback with fenced: true that has lost its lock', () => {
  const run = (use, call = (pawl, callback) => pawl.withLock('x', FENCED, callback)) => {
    const { a, lose } = setUp();
    return call(a.pawl, async (lease) => {
      await use(lease, a.pawl);
      await lose();
      return 'value';
    });
  };

  it.each([
    ['nothing', () => {}],
    ['once', () => once(memoryOnceStore(), 'key', () => 1, { onCrash: 'repeat' })],
    ['the signal and the state', (lease) => [lease.signal, lease.held, lease.assertHeld()]],
    ['the lease in a log entry', (lease) => JSON.stringify(lease)],
    ['another lock without a fence', (_, pawl) => pawl.withLock('y', () => {})],
  ])('C6: reports the loss if it has only used %s', async (_, use) => {
    await expect(run(use)).rejects.toMatchObject(REPORTED);
  });

  it.each([
    ['a list', (pawl, callback) => pawl.withLock(['x', 'y'], FENCED, callback)],
    ['a permit', (pawl, callback) => pawl.semaphore('x', 2).withPermit(FENCED, callback)],
    ['a job', (pawl, callback) => pawl.oncePer('x', { exactly: 1 }, callback, FENCED)],
  ])('C6: reports the loss of %s if it has used no fence', async (_, call) => {
    await expect(run((lease) => [lease.names, JSON.stringify(lease)], call)).rejects.toMatchObject(REPORTED);
  });

  it.each([
    ['a transaction', (lease) => lease.transaction(sqlite(), () => {})],
    ['writeFile', (lease) => lease.writeFile(newPath(), '')],
    ['fetch', (lease) => lease.fetch('data:,').then((response) => response.text())],
    ['its token', (lease) => lease.token],
    [
      "another lock's transaction (docs/tasks/reservations.md)",
      (_, pawl) => pawl.withLock('y', () => pawl.transaction('z', sqlite(), () => {})),
    ],
  ])('C6: returns its result if it has used %s', async (_, use) => {
    expect(await run(use)).toBe('value');
  });
});

describe('concurrent writes of one holder to a file', () => {
  const append = (lease, path) => lease.writeFile(path, (old) => `${old ?? ''}x`);

  it('S7: either keep their change or throw, and all succeed if each is awaited', async () => {
    const [lease, path] = [await setUp().a.pawl.acquire('x'), newPath()];
    const results = await Promise.allSettled(Array.from({ length: 10 }, () => append(lease, path)));
    const errors = results.flatMap((result) => ('reason' in result ? [result.reason.code] : []));
    expect(readFileSync(path, 'utf8')).toHaveLength(10 - errors.length);
    for (const code of errors) expect(code).toBe('PAWL_FENCE_USAGE');
    for (const _ of errors) await append(lease, path);
    expect(readFileSync(path, 'utf8')).toHaveLength(10);
    expect(readdirSync(dirname(path))).toHaveLength(2);
  });

  it('S7: keep a write of the same length that comes between a read and its write', async () => {
    const [lease, path] = [await setUp().a.pawl.acquire('x'), newPath()];
    await lease.writeFile(path, 'a');
    const outer = lease.writeFile(path, () => lease.writeFile(path, 'b').then(() => 'c'));
    await expect(outer).rejects.toThrow('Await each write');
    expect(readFileSync(path, 'utf8')).toBe('b');
  });

  it('all succeed if none reads the file', async () => {
    const [lease, path] = [await setUp().a.pawl.acquire('x'), newPath()];
    await Promise.all(['a', 'b', 'c'].map((text) => lease.writeFile(path, text)));
    expect(readFileSync(path, 'utf8')).toMatch(/^[abc]$/);
  });
});
