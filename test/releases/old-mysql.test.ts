import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { mysqlEngine } from '../../src/engines/mysql/index.ts';
import { Bench } from '../cli/cli.ts';
import { ask } from '../engines/mysql/mysql-fixture.ts';
import { emptyMysql } from '../fences/guarded-databases.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { clientOn } from './client-on.ts';
import { restore } from './saved.ts';

const bench = new Bench();

describe.skipIf(!haveMysql())('the column renewed_ms of an old MySQL store', () => {
  const server = new MysqlServer();
  beforeAll(() => server.start(), 180_000);
  afterAll(() => server.stop());

  it.each(['pawl_', 'mine_'])(
    'U2, U4: stays generated until pawl migrate replaces that with triggers, for the prefix %s',
    async (prefix) => {
      const { address } = await emptyMysql(server);
      await restore('entries', '811f433', { kind: 'mysql', address }, (sql) =>
        sql.replaceAll('pawl_', prefix),
      );
      const { engine } = await clientOn(mysqlEngine({ client: address, prefix }));
      const findings = async () =>
        (await engine.check()).filter(({ setting }) => setting.includes('renewed_ms'));
      expect(await findings()).toMatchObject([{ warning: expect.stringContaining('pawl migrate') }]);
      expect(await ask(address, 'SHOW TRIGGERS')).toEqual([]);
      expect(await ask(address, `SELECT revision FROM ${prefix}meta`)).toEqual([{ revision: 1 }]);

      expect((await bench.run('migrate', '--db', address)).stderr).toContain(
        `${prefix}session now has two triggers`,
      );
      expect(await ask(address, 'SHOW TRIGGERS')).toMatchObject(Array(2).fill({ Table: `${prefix}session` }));
      expect(await engine.keepAlive(['live', 'gone'])).toEqual(new Set(['live']));
      expect(await findings()).toEqual([]);
    },
  );

  it('U2: has its triggers repaired if their definer is from another server', async () => {
    const { address } = await emptyMysql(server);
    const { engine } = await clientOn(mysqlEngine({ client: address }));
    await ask(address, 'DROP TABLE pawl_entry, pawl_message, pawl_meta, pawl_session');
    await restore('entries', '0.2.0', { kind: 'mysql', address }, (sql) =>
      sql.replace('`localhost`', '`elsewhere`'),
    );
    await expect(engine.openSession('s', 60_000)).rejects.toThrow(/pawl migrate" as root/);
    await clientOn(mysqlEngine({ client: address }));
    expect(await engine.openSession('s', 60_000)).toBe(true);
    expect(await engine.keepAlive(['live'])).toEqual(new Set(['live']));
  });
});
