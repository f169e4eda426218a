import { setTimeout as sleep } from 'node:timers/promises';
import { createPool } from 'mysql2/promise';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { memoryEngine } from '../../../src/engines/memory/index.ts';
import { connect } from '../../../src/index.ts';
import { mysqlOnceStore, once } from '../../../src/once/index.ts';
import { haveGalera, startGalera } from '../../support/servers/galera-server.ts';
import type { MariadbServer } from '../../support/servers/mariadb-server.ts';
import { seeEachOther } from '../two-clients.ts';
import { MysqlFixture } from './mysql-fixture.ts';

const DEADLOCK = 1213;

describe.skipIf(!haveGalera())('a node of a Galera cluster', { timeout: 120_000 }, () => {
  let server: MariadbServer;
  let mysql: MysqlFixture;
  beforeAll(async () => {
    server = await startGalera();
    mysql = new MysqlFixture(server);
  }, 120_000);
  afterEach(() => mysql.close());
  afterAll(() => server.stop());

  function newPool() {
    const pool = createPool(server.address);
    onTestFinished(() => pool.end());
    return pool;
  }

  /** Repeats `step` in three loops, with a new name each time, while `ANALYZE TABLE` makes Galera abort transactions. */
  async function duringAborts(table: string, step: (name: string) => Promise<unknown>) {
    let [count, isOver] = [0, false];
    const analyze = async () => {
      for (let i = 0; i < 60 && !isOver; i += 1) await mysql.ask(`ANALYZE TABLE ${table}`, 'DO SLEEP(0.02)');
    };
    const repeat = async () => {
      while (!isOver) await step(`name ${count++}`);
    };
    const stop = () => {
      isOver = true;
    };
    await Promise.all([analyze, repeat, repeat, repeat].map((loop) => loop().finally(stop)));
  }

  it('grants locks, and check warns of several writers', async () => {
    const { open } = mysql.newStore();
    await seeEachOther(await open(), await open());
    expect(await (await open()).check()).toContainEqual({
      setting: 'wsrep_on ON',
      warning: expect.stringContaining('two can hold one lock'),
    });
  });

  it('U4: lets several clients create the tables concurrently', async () => {
    for (let round = 0; round < 10; round += 1) {
      const { open } = mysql.newStore();
      const opened = Array.from({ length: 8 }, async (_, i) => (await open()).openSession(`s${i}`, 60_000));
      expect(await Promise.all(opened)).not.toContain(false);
      await mysql.close();
    }
  });

  it.each(['entry', 'session', 'meta'])(
    'S2: stores each grant and release while Galera aborts transactions on the %s table',
    async (table) => {
      const { prefix, open } = mysql.newStore();
      await using holder = await connect(await open());
      await using rival = await connect(await open());
      await duringAborts(prefix + table, async (name) => {
        const lease = await holder.acquire(name, { ttlMs: 120_000 });
        expect((await rival.tryWithLock(name, () => {})).ran).toBe(false);
        await lease.release();
        expect((await rival.inspect(name)).holders).toEqual([]);
      });
    },
  );

  it('S3: stores each session that it confirms while Galera aborts transactions', async () => {
    const { prefix, open } = mysql.newStore();
    const engine = await open();
    await duringAborts(`${prefix}session`, async (id) => {
      expect(await engine.openSession(id, 120_000)).toBe(true);
      expect(await engine.keepAlive([id])).toEqual(new Set([id]));
    });
  });

  it("C5: reports each aborted fenced transaction, and keeps the settings of the application's pool", async () => {
    const pool = newPool();
    await pool.query('CREATE TABLE sale (name VARCHAR(20) PRIMARY KEY)');
    await using pawl = await connect(memoryEngine());
    await using _sharingThePool = await connect(pool);
    const confirmed: string[] = [];
    await duringAborts('sale', (name) =>
      pawl
        .transaction(name, pool, (tx) => tx.query('INSERT INTO sale VALUES (?)', [name]))
        .then(
          () => confirmed.push(name),
          (error) => expect(error).toMatchObject({ errno: DEADLOCK }),
        ),
    );
    expect((await mysql.ask('SELECT name FROM sale')).map(({ name }) => name).sort()).toEqual(
      confirmed.sort(),
    );
    expect((await pool.query('SELECT @@wsrep_retry_autocommit AS retries'))[0]).toEqual([{ retries: 1 }]);
  });

  it('runs an operation only once while Galera aborts the writes of its record', async () => {
    const store = mysqlOnceStore(newPool());
    await store.unfinished();
    await duringAborts('pawl_once', async (key) => {
      for (const result of ['first', 'second'])
        expect(await once(store, key, () => result, { onCrash: 'refuse' })).toBe('first');
    });
  });

  it('records the result of once when the node has briefly left its cluster', async () => {
    const store = mysqlOnceStore(newPool());
    let rejoined: Promise<unknown> | undefined;
    const pay = async () => {
      await mysql.ask("SET GLOBAL wsrep_cluster_address = ''");
      await expect(mysql.ask('SELECT 1 FROM pawl_once')).rejects.toThrow('WSREP has not yet prepared node');
      rejoined = sleep(500).then(() => mysql.ask("SET GLOBAL wsrep_cluster_address = 'gcomm://'"));
      return 'paid';
    };
    expect(await once(store, 'order', pay, { onCrash: 'refuse' }).finally(() => rejoined)).toBe('paid');
    expect(await once(store, 'order', () => 'paid again', { onCrash: 'refuse' })).toBe('paid');
  });
});
