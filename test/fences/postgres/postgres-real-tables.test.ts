import { execFileSync } from 'node:child_process';
import { Pool } from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { postgresFence } from '../../../src/fences/postgres/index.ts';
import { restore } from '../../releases/saved.ts';
import { serverHas } from '../../support/servers/pinned-build.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { emptyPostgres } from '../guarded-databases.ts';
import {
  guardsFitRealTables,
  guardWarnings,
  REFUSED,
  withInvoices,
  withSavedInvoices,
} from '../real-tables.ts';
import { newRole, WRITER_GRANTS } from './postgres-roles.ts';

describe.skipIf(!havePostgres())('guards on real tables in Postgres', () => {
  guardsFitRealTables(emptyPostgres);

  it('S7: checks the rows changed by MERGE, a cascading delete and TRUNCATE', async () => {
    const { guard, as, sql, totals } = await withInvoices(emptyPostgres);
    await guard({ resource: ['invoice:{id}', 'nightly'] });
    const merge = (id) => `MERGE INTO invoice USING (SELECT ${id} AS id) s ON invoice.id = s.id
      WHEN MATCHED THEN UPDATE SET total = 4 WHEN NOT MATCHED THEN INSERT (id) VALUES (s.id)`;
    const upsert = (id) => `INSERT INTO invoice (id) VALUES (${id}) ON CONFLICT (id) DO UPDATE SET total = 4`;
    const write = serverHas('MERGE') ? merge : upsert;
    await as('invoice:1', write(1));
    for (const text of [write(2), write(3), 'DELETE FROM customer', 'TRUNCATE customer CASCADE'])
      await expect(as('invoice:1', text), text).rejects.toThrow(REFUSED);
    expect(await totals()).toEqual([4, 0]);
    await as('nightly', 'TRUNCATE invoice');
    await sql('TRUNCATE customer CASCADE');
  });

  it('S7: guards partitions, including those attached later, but not a detached one (docs/reference/guards.md)', async () => {
    const { guard, as, sql, guards, db } = await withInvoices(emptyPostgres);
    const warnings = guardWarnings();
    await sql(
      'CREATE TABLE part (id int, year int) PARTITION BY LIST (year)',
      'CREATE TABLE part_1 PARTITION OF part FOR VALUES IN (1) PARTITION BY HASH (id)',
      'CREATE TABLE part_1a PARTITION OF part_1 FOR VALUES WITH (MODULUS 1, REMAINDER 0)',
      'CREATE TABLE part_2 (year int, id int)',
      'INSERT INTO part VALUES (1, 1), (2, 1); INSERT INTO part_2 VALUES (2, 3)',
    );
    const install = () => guard({ table: 'part', resource: 'part:{id}', allowInsert: true });
    await install();
    await sql('ALTER TABLE part ATTACH PARTITION part_2 FOR VALUES IN (2)');
    await as('part:1', 'UPDATE part SET year = 2 WHERE id = 1');
    await as('part:3', 'UPDATE part_2 SET year = 2 WHERE id = 3');
    for (const text of [
      'UPDATE part SET year = 2 WHERE id = 2',
      'DELETE FROM part_2',
      'TRUNCATE part_1a',
      'TRUNCATE part',
    ])
      await expect(as('part:1', text), text).rejects.toThrow('public.part is fenced');
    expect((await guards.guardReport(db)).guards).toHaveLength(1);
    expect(warnings).toEqual([expect.stringContaining('does not see all writes to part_2')]);
    for (const change of [guard, (options) => guards.removeGuard(db, options)])
      await expect(change({ table: 'part_1a' })).rejects.toThrow(
        'part_1a is a partition of part, whose guard',
      );
    await install();
    await expect(sql('TRUNCATE part_2')).rejects.toThrow(REFUSED);
    await sql('ALTER TABLE part DETACH PARTITION part_2', 'TRUNCATE part_2');
    await guards.removeGuard(db, { table: 'part' });
    await sql('TRUNCATE part');
  });

  it.each(['0.2.0', '0.9.10'])(
    'says what to do if a partition already has a guard from %s (docs/reference/guards.md)',
    async (layout) => {
      const { guard, sql, guards, db } = await withSavedInvoices(emptyPostgres, 'guards', layout, 'postgres');
      await sql(
        'CREATE TABLE event (year int) PARTITION BY LIST (year)',
        'CREATE TABLE event_new PARTITION OF event FOR VALUES IN (2)',
        'ALTER TABLE event ATTACH PARTITION ledger FOR VALUES IN (1)',
      );
      await expect(guard({ table: 'event' })).rejects.toMatchObject({
        code: 'PAWL_FENCE_USAGE',
        message: expect.stringContaining('their own guard: ledger. Remove'),
        cause: { code: '42710' },
      });
      await expect(sql('INSERT INTO ledger VALUES (1)')).rejects.toThrow(REFUSED);
      await guards.removeGuard(db, { table: 'ledger' });
      await guard({ table: 'event' });
      await expect(sql('INSERT INTO ledger VALUES (1)')).rejects.toThrow('public.event is fenced');
    },
  );

  it.each(['pg_trigger', 'pg_namespace'])('U1: a writer does not need to read %s', async (table) => {
    const invoices = await withInvoices(emptyPostgres);
    await invoices.guard();
    const writer = await newRole(invoices, 'writer', ...WRITER_GRANTS, 'GRANT ALL ON invoice');
    await invoices.sql(`REVOKE SELECT ON ${table} FROM PUBLIC`);
    await postgresFence().transaction(writer, 'a', 1n, (tx) => tx.query('UPDATE invoice SET total = 1'));
    const tx = await writer.connect();
    onTestFinished(() => tx.release());
    await tx.query('BEGIN');
    await postgresFence().fenced(tx, 'a', 1n);
    await tx.query('UPDATE invoice SET total = total + 1; COMMIT');
    expect(await invoices.totals()).toEqual([2, 2]);
  });

  it('fences and audits in a database whose encoding has no ellipsis', async () => {
    const { sql, address, guards } = await withInvoices(emptyPostgres);
    const name = `${new URL(address).pathname.slice(1)}_latin1`;
    await sql(`CREATE DATABASE ${name} ENCODING 'LATIN1' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0`);
    const pool = new Pool({ connectionString: new URL(name, address).href });
    onTestFinished(() => pool.end());
    await pool.query('CREATE TABLE pair (a int, b int)');
    await guards.installGuard(pool, { table: 'pair', mode: 'audit' });
    await postgresFence().transaction(pool, 'é', 1n, (tx) => tx.query('INSERT INTO pair VALUES (0, 0)'));
    await pool.query('INSERT INTO pair VALUES (1, 2), (3, 4)');
    const { unfenced } = await guards.guardReport(pool);
    expect(unfenced.map(({ query }) => query)).toEqual(['INSERT INTO pair VALUES (?, ...), ...']);
  });

  it('S7: guards the tables that inherit, unless they have a guard of their own', async () => {
    const { guard, as, sql, guards, db } = await withInvoices(emptyPostgres);
    for (const [id, heir] of ['plain', 'own'].entries())
      await sql(`CREATE TABLE ${heir} () INHERITS (invoice)`, `INSERT INTO ${heir} (id) VALUES (${id + 8})`);
    await guard({ table: 'own', resource: 'own' });
    await guard({ resource: 'ledger' });
    for (const id of [8, 9])
      await expect(sql(`DELETE FROM invoice WHERE id = ${id}`)).rejects.toThrow(REFUSED);
    await as('own', 'DELETE FROM invoice WHERE id = 9');
    await guards.removeGuard(db, { table: 'invoice' });
    expect(await sql("SELECT FROM pg_trigger WHERE tgrelid = 'plain'::regclass")).toEqual([]);
  });

  it("a writer needs no EXECUTE privilege on the guard's functions", async () => {
    const invoices = await withInvoices(emptyPostgres);
    await invoices.sql('ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC');
    await invoices.guard({ mode: 'audit', resource: 'invoice:{id}' });
    const writer = await newRole(invoices, 'writer', 'GRANT ALL ON invoice');
    await writer.query('UPDATE invoice SET total = 1');
    expect((await invoices.guards.guardReport(invoices.db)).unfenced).toMatchObject([{ count: 1 }]);
  });

  it("U2: a table's owner can install a guard in another role's fence of 0.2.0 once that is migrated", async () => {
    const invoices = await withInvoices(emptyPostgres);
    const { db, address, as, guards } = invoices;
    await restore('fence', '0.2.0', { kind: 'postgres', address });
    const owner = await newRole(invoices, 'owner', ...WRITER_GRANTS, 'ALTER TABLE invoice OWNER');
    const install = (resource) => guards.installGuard(owner, { table: 'invoice', mode: 'enforce', resource });
    for (const resource of ['invoice:{id}', ['a', 'b']])
      await expect(install(resource)).rejects.toThrow('Run pawl migrate');
    await postgresFence().migrate(db);
    await install(['a', 'b']);
    await as('b', 'DELETE FROM invoice');
  });

  it("the guard's functions belong to the fence's owner, even if an administrator creates them", async () => {
    const invoices = await withInvoices(emptyPostgres);
    const app = await newRole(
      invoices,
      'app',
      `GRANT CREATE ON DATABASE ${new URL(invoices.address).pathname.slice(1)}`,
    );
    await restore('fence', '0.2.0', { kind: 'postgres', address: app.options.connectionString });
    await invoices.guard();
    const owners =
      "SELECT DISTINCT proowner FROM pg_proc WHERE pronamespace = 'pawl_fence'::regnamespace AND prosecdef";
    expect(await invoices.sql(owners)).toHaveLength(1);
  });

  it('U2, S7: rejects unfenced writes after 0.2.0 has recreated the fence, and the report says to reinstall', async () => {
    const { guard, sql, as, guards, db } = await withSavedInvoices(
      emptyPostgres,
      'recreated-fence',
      '0.2.0',
      'postgres',
    );
    const warnings = guardWarnings();
    await expect(sql('DELETE FROM invoice')).rejects.toThrow(REFUSED);
    await guards.guardReport(db);
    expect(warnings).toEqual([expect.stringMatching(/an earlier release.*install again/)]);
    await guard({ resource: 'ledger' });
    await as('ledger', 'DELETE FROM invoice');
  });

  it('S7: survives a dump and restore, after which Pawl still warns if it is disabled', async () => {
    const { guard, sql, address } = await withInvoices(emptyPostgres);
    await guard({ resource: ['invoice:{id}', 'nightly'] });
    await sql('ALTER TABLE invoice RENAME id TO renamed');
    const copy = await emptyPostgres();
    const input = execFileSync('pg_dump', [address]);
    execFileSync('psql', ['-v', 'ON_ERROR_STOP=1', copy.address], { input });
    const write = (id) =>
      postgresFence().transaction(copy.db, 'invoice:1', 7n, (tx) =>
        tx.query(`DELETE FROM invoice WHERE renamed = ${id}`),
      );
    await expect(write(2)).rejects.toThrow(REFUSED);
    await write(1);
    const warnings = guardWarnings();
    await copy.db.query('ALTER TABLE invoice DISABLE TRIGGER USER; ALTER TABLE invoice RENAME TO dumped');
    await copy.guards.installGuard(copy.db, { table: 'dumped', mode: 'enforce' });
    await copy.db.query('ALTER TABLE dumped DISABLE TRIGGER USER');
    await postgresFence().raise(copy.db, 'a', 1n);
    expect(warnings).toEqual([expect.stringContaining('public.dumped is gone')]);
  });

  it.each([undefined, 'ledger'])(
    'a guard for %s reads only the tokens of its transaction',
    async (resource) => {
      const { guard, sql } = await withInvoices(emptyPostgres);
      await guard({ resource });
      await sql("INSERT INTO pawl_fence.token SELECT 'r' || n, 1 FROM generate_series(1, 100) n", 'ANALYZE');
      await sql('BEGIN', "CALL pawl_fence.honour('ledger', 1)");
      const read = () => sql("SELECT seq_tup_read FROM pg_stat_xact_user_tables WHERE relname = 'token'");
      const before = await read();
      await sql('UPDATE invoice SET total = 1');
      expect(await read()).toEqual(before);
    },
  );
});
