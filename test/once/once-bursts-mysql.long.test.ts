/** The statements and commits that concurrent calls of `onceStore` share on MySQL and MariaDB. */

import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { once } from '../../src/once/index.ts';
import { MYSQL_SERVERS, MysqlFixture } from '../engines/mysql/mysql-fixture.ts';
import { burstContract, keysOf, payments, REFUSE } from './bursts.ts';

const PATIENT = { timeout: 30_000 };

describe.each(MYSQL_SERVERS)('once on $kind, in a burst', { timeout: 120_000 }, ({ Server }) => {
  const server = new Server(['--max-allowed-packet=256K', '--innodb-lock-wait-timeout=600']);
  const mysql = new MysqlFixture(server);
  const status = async (name: string) =>
    Number((await mysql.ask(`SHOW GLOBAL STATUS LIKE '${name}'`))[0].Value);
  beforeAll(() => server.start(), 120_000);
  afterAll(() => mysql.close().finally(() => server.stop()));

  /** Takes locks in a transaction. @returns a function that ends it */
  async function lock(statement: string) {
    const holder = await mysql.connect();
    onTestFinished(() => holder.destroy());
    await holder.query('BEGIN');
    await holder.query(statement);
    return () => holder.query('ROLLBACK');
  }

  burstContract(() => server.address);

  it('O13: writes 16 starts in one statement, and their results in another', async () => {
    const { payAll } = await payments(server.address);
    const before = await status('Com_insert');
    await payAll(keysOf('order', 16));
    expect((await status('Com_insert')) - before).toBe(2);
  });

  it('O3: returns the first result, although a trigger changes the row with every write', async () => {
    const { table, store, payAll } = await payments(server.address);
    await payAll(['a', 'b']);
    await mysql.ask(
      `ALTER TABLE ${table} ADD writes INT NOT NULL DEFAULT 0`,
      `CREATE TRIGGER counting BEFORE UPDATE ON ${table} FOR EACH ROW SET NEW.writes = OLD.writes + 1`,
    );
    const finish = (key: string) => store.finish(key, '"later"');
    expect([await finish('a'), ...(await Promise.all(['a', 'b'].map(finish)))]).not.toContain('"later"');
  });

  it('O13: only fails the call that a trigger or a check rejects', async () => {
    const { table, payAll } = await payments(server.address);
    await mysql.ask(
      `ALTER TABLE ${table} ADD CHECK (id <> 'checked')`,
      `CREATE TRIGGER picky BEFORE INSERT ON ${table} FOR EACH ROW IF NEW.id = 'signalled' THEN SIGNAL SQLSTATE '45000'; END IF`,
    );
    for (const bad of ['checked', 'signalled'])
      expect(await payAll([`a ${bad}`, bad, `z ${bad}`])).toEqual([
        `a ${bad}`,
        'PAWL_ENGINE_UNAVAILABLE',
        `z ${bad}`,
      ]);
  });

  it('O11, O13: records the other results without any wait if one row is locked', async () => {
    const { table, charged, pay, payAll } = await payments(server.address);
    await payAll(keysOf('old', 100));
    const provider = Promise.withResolvers();
    const [locked, others] = [pay('locked', {}, provider.promise), payAll(['a', 'z'], {}, provider.promise)];
    await expect.poll(() => charged.length, PATIENT).toBe(103);
    const unlock = await lock(`SELECT 1 FROM ${table} WHERE id = 'locked' FOR UPDATE`);
    const writes = async () => (await status('Com_insert')) + (await status('Com_update'));
    const before = await writes();
    provider.resolve();
    expect(await others).toEqual(['a', 'z']);
    await unlock();
    expect(await locked).toBe('locked');
    // A batch that had waited for its timeout would be the fourth.
    expect((await writes()) - before).toBe(3);
  });

  it('O11, O13: only holds up the start whose gap is locked, and lets that one wait', async () => {
    const { table, pay, payAll } = await payments(server.address);
    await payAll(['l', 'n']);
    const unlock = await lock(`SELECT 1 FROM ${table} WHERE id = 'm' FOR UPDATE`);
    const [locked, others] = [pay('m'), payAll(['a', 'z'])];
    expect(await others).toEqual(['a', 'z']);
    expect(await Promise.race([locked, sleep(3500, 'waiting')])).toBe('waiting');
    await unlock();
    expect(await locked).toBe('m');
  });

  it('O13: records results that only fit into a packet one at a time', async () => {
    const { store } = await payments(server.address);
    const large = 'x'.repeat(50_000);
    const results = await Promise.all(
      keysOf('export', 16).map((key) => once(store, key, () => large, REFUSE)),
    );
    expect(results).toEqual(Array(16).fill(large));
  });

  it("O13: doesn't fail the next calls after a result that fits into no packet", async () => {
    const { store, pay } = await payments(server.address);
    const huge = once(store, 'huge', () => 'x'.repeat(300_000), REFUSE);
    await expect(huge).rejects.toMatchObject({ code: 'PAWL_ONCE_UNRECORDED' });
    const keys = keysOf('next', 16);
    expect(await Promise.all(keys.map((key) => pay(key)))).toEqual(keys);
  });

  it("O8: starts no run with an input if the table lacks the column for its hash, and can't get it", async () => {
    await mysql.ask('CREATE DATABASE shop');
    const { table } = await payments(server.address, 'shop.payments');
    await mysql.ask(
      `ALTER TABLE ${table} DROP COLUMN input_hash`,
      "CREATE USER clerk@'127.0.0.1'",
      "GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO clerk@'127.0.0.1'",
    );
    const { store, payAll } = await payments(`mysql://clerk@127.0.0.1:${server.port}/shop`, table);
    expect(await payAll(['a', 'b'], { input: 1 })).toEqual(Array(2).fill('PAWL_FENCE_USAGE'));
    expect(await store.list()).toEqual([]);
  });
});
