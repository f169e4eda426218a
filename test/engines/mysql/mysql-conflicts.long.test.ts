import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../src/index.ts';
import { commit, mustCommit, put, write } from '../../../src/testing/conformance/subject.ts';
import { release } from '../../releases/release.ts';
import { MYSQL_SERVERS, MysqlFixture } from './mysql-fixture.ts';

describe.each(MYSQL_SERVERS)('the check for conflicts on $kind', { timeout: 90_000 }, ({ Server }) => {
  const server = new Server();
  const mysql = new MysqlFixture(server);
  beforeAll(() => server.start(), 600_000);
  afterEach(() => mysql.close());
  afterAll(() => server.stop());

  it('creates no temporary table on disk', async () => {
    const engine = await mysql.newStore().open();
    const diskTables = () => mysql.ask("SHOW GLOBAL STATUS LIKE 'Created_tmp_disk_tables'");
    await mustCommit(engine, put('a', '1', null));
    const before = await diskTables();
    await mustCommit(engine, put('b', '1', null));
    expect(await commit(engine, put('b', '2', null))).toEqual({ kind: 'conflict', keys: ['b'] });
    expect(await diskTables()).toEqual(before);
  });

  it('names exactly the conflicting keys of each write in a batch', async () => {
    const engine = await mysql.newStore().open();
    const long = 'x'.repeat(3000);
    const taken = ['a', 'b, c', `${long}1`, 'é\0😀'];
    const create = (keys) =>
      write({
        conditions: keys.map((key) => ({ key, version: null })),
        puts: keys.map((key) => ({ key, value: '1' })),
      });
    const batch = [taken, ['A', 'a ', `${long}2`, ...taken], ['free', 'a']];
    expect(await engine.commit(batch.map(create))).toMatchObject([
      { kind: 'committed' },
      { kind: 'conflict', keys: taken },
      { kind: 'conflict', keys: ['a'] },
    ]);
  });

  it('U3: grants a lock to one holder at a time while 0.4.0 competes for it', async () => {
    await using old = await (await release('0.4.0').load('pawl')).connect(server.address);
    await using current = await connect(server.address);
    let last = 0n;
    const callback = async ({ token }) => {
      expect(token).toBeGreaterThan(last);
      last = token;
      await sleep(2);
      expect(last).toBe(token);
    };
    const compete = async (pawl) => {
      for (let i = 0; i < 10; i += 1) await pawl.withLock('shared', callback);
    };
    await Promise.all([old, current, old, current].map(compete));
  });
});
