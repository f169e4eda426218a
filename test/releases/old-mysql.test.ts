import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { mysqlEngine } from '../../src/engines/mysql/index.ts';
import { Bench } from '../cli/cli.ts';
import { ask } from '../engines/mysql/mysql-fixture.ts';
import { emptyMysql } from '../fences/guarded-databases.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { clientOn } from './client-on.ts';
import { PREVIOUS } from './release.ts';
import { restore } from './saved.ts';

const bench = new Bench();

describe.skipIf(!haveMysql())('the column renewed_ms of an old MySQL store', () => {
  const server = new MysqlServer();
  beforeAll(() => server.start(), 180_000);
  afterAll(() => server.stop());

  it.each(['pawl_', 'mine_'])(
    'U2, U4: stays generated until pawl migrate makes it a plain column, for the prefix %s',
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

      expect(await bench.run('migrate', '--db', address)).toMatchObject({ code: 0, stderr: '' });
      expect(await ask(address, 'SHOW TRIGGERS')).toEqual([]);
      expect(await engine.keepAlive(['live', 'gone'])).toEqual(new Set(['live']));
      expect(await findings()).toEqual([]);
    },
  );

  it('U2, U3: loses its triggers in pawl migrate, even if their definer is from another server', async () => {
    const { address } = await emptyMysql(server);
    const { engine } = await clientOn(mysqlEngine({ client: address }));
    await ask(address, 'DROP TABLE pawl_entry, pawl_message, pawl_meta, pawl_session');
    await restore('entries', '0.2.0', { kind: 'mysql', address }, (sql) =>
      sql.replace('`localhost`', '`elsewhere`'),
    );
    await expect(engine.openSession('s', 60_000)).rejects.toThrow(/pawl migrate" as root/);
    expect(await bench.run('migrate', '--db', address)).toMatchObject({ code: 0, stderr: '' });
    const previous = await clientOn(
      (await PREVIOUS.load('pawl/engines/mysql')).mysqlEngine({ client: address }),
    );
    await previous.engine.check();
    expect(await ask(address, 'SHOW TRIGGERS')).toEqual([]);
    expect(await engine.openSession('s', 60_000)).toBe(true);
    expect(await engine.keepAlive(['live'])).toEqual(new Set(['live']));
  });
});
