import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { mysqlFence } from '../../../src/fences/mysql/index.ts';
import { haveMariadb, MariadbServer } from '../../support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../../support/servers/mysql-server.ts';
import { emptyMysql } from '../guarded-databases.ts';
import { REFUSED, withInvoices } from '../real-tables.ts';

/** The modes that change how a statement is parsed or evaluated. */
const MODES = [
  '',
  'ANSI',
  'HIGH_NOT_PRECEDENCE',
  'NO_BACKSLASH_ESCAPES',
  'NO_UNSIGNED_SUBTRACTION',
  'ONLY_FULL_GROUP_BY',
  'PAD_CHAR_TO_FULL_LENGTH',
  'TRADITIONAL',
];
const MARIADB_MODES = [
  'EMPTY_STRING_IS_NULL',
  'SIMULTANEOUS_ASSIGNMENT',
  'TIME_ROUND_FRACTIONAL',
  'MSSQL',
  'ORACLE',
];

describe.for([
  ['MySQL', haveMysql, () => new MysqlServer(), [...MODES, 'TIME_TRUNCATE_FRACTIONAL']],
  ['MariaDB', haveMariadb, () => new MariadbServer(), [...MODES, ...MARIADB_MODES]],
])('guards and the sql_mode of %s', ([, have, make, modes]) => {
  if (!have()) return it.skip('has no server', () => {});
  const server = make();
  beforeAll(() => server.start(), 300_000);
  afterAll(() => server.stop());
  const empty = () => emptyMysql(server);
  const update = 'UPDATE invoice SET total = total + 1 WHERE id = 1';

  it.for(modes)('S7: a guard accepts only fenced writes in the mode "%s"', async (mode) => {
    const { guard: install, sql, as, db, guards, totals } = await withInvoices(empty);
    const guard = async (options) => {
      // ORACLE has another syntax for triggers, so in that mode a connection can use a guard but can't install one.
      await sql(`SET sql_mode = '${mode === 'ORACLE' ? '' : mode}'`);
      await install(options);
      await sql(`SET sql_mode = '${mode}'`);
    };
    for (const resource of [undefined, 'invoice:1', 'invoice:{id}', ['other', 'invoice:{id}']]) {
      await guard({ resource });
      await expect(sql(update)).rejects.toThrow('no token');
      await as(['first', 'invoice:1'], update);
      await expect(sql(update)).rejects.toThrow('no token');
      await sql('START TRANSACTION');
      await expect(sql(update)).rejects.toThrow('no token');
      await sql('ROLLBACK');
    }
    await expect(as('invoice:2', update)).rejects.toThrow('another resource');
    await guard({ resource: '{number}:{note}' });
    for (const resource of ['A:', 'A', ':']) await expect(as(resource, update)).rejects.toThrow(REFUSED);
    await guard({ mode: 'audit' });
    await as('invoice:1', update);
    await sql(update);
    expect(await guards.guardReport(db)).toMatchObject({
      guards: [{ table: 'invoice', mode: 'audit' }],
      unfenced: [{ operation: 'UPDATE', reason: 'no token', role: 'root', count: 1 }],
    });
    expect(await totals()).toEqual([6, 0]);
    await expect(mysqlFence().raise(db, 'invoice:1', 6n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
    expect(await mysqlFence().forget(db, 8n)).toBe(2);
    await guards.removeGuard(db, { table: 'invoice' });
    expect(await guards.guardReport(db)).toEqual({ guards: [], unfenced: [] });
  });
});
