import { describe, expect, it } from 'vitest';
import { guardReport, installGuard, postgresFence, removeGuard } from '../../../src/fences/postgres/index.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { expectWarning } from '../../support/warnings.ts';
import { GuardedInvoices, pay } from './guarded-invoices.ts';

const usage = expect.objectContaining({ code: 'PAWL_FENCE_USAGE' });
/** The error codes of Postgres: PW002 for a write without a token, PW001 for a write with a stale token. */
const missing = expect.objectContaining({ code: 'PW002' });
const missingInWork = expect.objectContaining({ code: 'PAWL_MISSING_TOKEN', cause: missing });
const stale = expect.objectContaining({ code: 'PW001' });

describe.skipIf(!havePostgres())('the guard in Postgres', () => {
  const invoices = new GuardedInvoices();

  describe('in enforce mode', () => {
    it.each([
      ['INSERT', 'INSERT INTO invoices (id) VALUES (10)'],
      ['UPDATE', 'UPDATE invoices SET paid = 1'],
      ['DELETE', 'DELETE FROM invoices'],
      ['TRUNCATE', 'TRUNCATE invoices'],
      ['upsert', 'INSERT INTO invoices (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET paid = 1'],
      ['write in a WITH', 'WITH gone AS (DELETE FROM invoices RETURNING *) SELECT count(*) FROM gone'],
      ['write in a function', 'DO $$ BEGIN UPDATE invoices SET paid = 1; END $$'],
    ])('S7: rejects any %s without a token, and still allows reads', async (_what, text) => {
      await invoices.guard();
      await expect(invoices.pool.query(text)).rejects.toThrow(missing);
      expect(
        (await invoices.pool.query('SELECT count(*)::int AS n, sum(paid)::int AS paid FROM invoices')).rows,
      ).toEqual([{ n: 9, paid: 0 }]);
      await invoices.fence.transaction(invoices.pool, 'r', 1n, (client) => client.query(text));
    });

    it('explains in its error what was wrong and how to fix it', async () => {
      await invoices.guard({ resource: 'ledger' });
      const error = await invoices.pool.query('DELETE FROM invoices').catch((each) => each);
      expect(error.message).toBe(
        'public.invoices is fenced and refused this DELETE: its transaction carries no token where it needs that of "ledger". ' +
          'To fix it, acquire the lock and write through the tx of lease.transaction, or call lease.fence(tx) first ' +
          "(from other languages: CALL pawl_fence.admit('ledger', TOKEN, TTL_MS)).",
      );
      expect(error).toMatchObject({
        schema: 'public',
        table: 'invoices',
        hint: expect.stringContaining('SET LOCAL pawl.bypass_guards = on'),
      });
    });

    it('S7: rejects the token of another resource if the guard names a resource', async () => {
      await invoices.guard({ resource: 'ledger' });
      await expect(
        invoices.fence.transaction(invoices.pool, 'other', 9n, (client) => pay(client, 1)),
      ).rejects.toThrow(
        expect.objectContaining({
          code: 'PAWL_MISSING_TOKEN',
          cause: missing,
          message: expect.stringContaining('only the token of another resource'),
        }),
      );
      await invoices.fence.transaction(invoices.pool, 'ledger', 9n, (client) => pay(client, 1));
      expect(await invoices.paid(1)).toBe(1);
    });

    it("S7: doesn't carry a token over to the next transaction", async () => {
      await invoices.guard();
      await invoices.inTransaction(async (client) => {
        await invoices.fence.fenced(client, 'ledger', 5n);
        await pay(client, 1);
        await client.query('COMMIT');
        await expect(pay(client, 1, 2)).rejects.toThrow(missing);
        await invoices.fence.raise(client, 'ledger', 6n);
        await expect(pay(client, 1, 2)).rejects.toThrow(missing);
      });
      expect(await invoices.paid(1)).toBe(1);
    });

    it.each([
      ['any resource', {}],
      ['one', { resource: 'ledger' }],
    ])(
      'S7: rejects a token setting that is left over in the session, or forged and stale (guard for %s)',
      async (_what, options) => {
        await invoices.guard(options);
        await invoices.fence.raise(invoices.pool, 'ledger', 5n);
        await invoices.inTransaction(async (client) => {
          await invoices.fence.fenced(client, 'ledger', 5n);
          await client.query(
            "SELECT set_config('pawl_fence.tokens', current_setting('pawl_fence.tokens'), false)",
          );
          await client.query('COMMIT');
          await expect(pay(client, 1)).rejects.toThrow(missing);
          await client.query('RESET pawl_fence.tokens');
          await client.query('BEGIN');
          const forge = (token: number) =>
            client.query(
              `SELECT set_config('pawl_fence.tokens', concat(chr(30), txid_current(), ' ${token} ledger', chr(30)), true)`,
            );
          await forge(4);
          await expect(pay(client, 1)).rejects.toThrow(stale);
          await client.query('ROLLBACK; BEGIN');
          await forge(5);
          // This write locks the fence's row, as a call of the fence does. So the next raise waits until the transaction ends.
          await pay(client, 1);
          const raised = invoices.fence.raise(invoices.pool, 'ledger', 6n);
          await client.query('COMMIT');
          await raised;
        });
        expect(await invoices.paid(1)).toBe(1);
      },
    );

    it('S7: forgets a token whose check was rolled back to a savepoint', async () => {
      await invoices.guard();
      await invoices.inTransaction(async (client) => {
        await client.query('SAVEPOINT part');
        await invoices.fence.fenced(client, 'ledger', 5n);
        await pay(client, 1);
        await client.query('ROLLBACK TO part');
        await expect(pay(client, 1)).rejects.toThrow(missing);
      });
    });

    it('S7: accepts fenced writes if its triggers were restored into a database with a newly created fence', async () => {
      const schema = 'made_before_the_restore';
      const fence = postgresFence({ schema });
      await invoices.guard({ schema, resource: 'invoice:{id}' });
      const { rows } = await invoices.pool.query(
        "SELECT pg_get_triggerdef(oid) AS text FROM pg_trigger WHERE tgrelid = 'invoices'::regclass",
      );
      await invoices.pool.query(`DROP SCHEMA ${schema} CASCADE`);
      await fence.migrate(invoices.pool);
      for (const { text } of rows) await invoices.pool.query(text);

      await fence.transaction(invoices.pool, 'invoice:1', 5n, (tx) => pay(tx, 1));
      await fence.transaction(invoices.pool, 'invoice:1', 5n, (tx) => pay(tx, 1, 2));
      await invoices.inTransaction(async (client) => {
        await fence.fenced(client, 'invoice:1', 5n);
        await fence.fenced(client, 'invoice:2', 6n);
        await client.query('UPDATE invoices SET paid = paid + 1 WHERE id IN (1, 2)');
      });
      expect([await invoices.paid(1), await invoices.paid(2)]).toEqual([3, 1]);
      await expect(pay(invoices.pool, 1)).rejects.toThrow(missing);
      await expect(fence.transaction(invoices.pool, 'invoice:1', 5n, (tx) => pay(tx, 2))).rejects.toThrow(
        missingInWork,
      );
    });

    it("S7: requires each row's own token if the resource pattern names a column", async () => {
      await invoices.guard({ resource: 'invoice:{id}' });
      await invoices.fence.transaction(invoices.pool, 'invoice:1', 1n, (client) => pay(client, 1));
      const other = invoices.fence.transaction(invoices.pool, 'invoice:1', 1n, (client) => pay(client, 2));
      await expect(other).rejects.toThrow(
        expect.objectContaining({
          code: 'PAWL_MISSING_TOKEN',
          message: expect.stringContaining('"invoice:2"'),
        }),
      );
      const all = invoices.fence.transaction(invoices.pool, 'invoice:1', 1n, (client) =>
        client.query('UPDATE invoices SET paid = 7'),
      );
      await expect(all).rejects.toThrow(missingInWork);
      // An update may not move a row from one resource to another.
      for (const resource of ['invoice:1', 'invoice:11']) {
        const move = (client) => client.query('UPDATE invoices SET id = 11 WHERE id = 1');
        await expect(invoices.fence.transaction(invoices.pool, resource, 1n, move)).rejects.toThrow(
          missingInWork,
        );
      }
      await invoices.inTransaction(async (client) => {
        await invoices.fence.fenced(client, 'invoice:2', 1n);
        await invoices.fence.fenced(client, 'invoice:12', 1n);
        await client.query('UPDATE invoices SET id = 12 WHERE id = 2');
        await client.query('INSERT INTO invoices (id) VALUES (2)');
        await client.query('DELETE FROM invoices WHERE id IN (2, 12)');
        await client.query('SAVEPOINT part');
        await expect(client.query('TRUNCATE invoices')).rejects.toThrow(/one by one/);
        await client.query('ROLLBACK TO part');
      });
      expect((await invoices.pool.query('SELECT count(*)::int AS n FROM invoices')).rows[0].n).toBe(8);
    });

    it('S7: never maps different column values to the same resource name (docs/reference/guards.md)', async () => {
      await invoices.pool.query(`CREATE TABLE bills (tenant text, id text);
        INSERT INTO bills VALUES ('a', 'b-'), ('a-', 'b'), ('a--', 'b'), ('{id}', 'b')`);
      await invoices.guard({ table: 'bills', resource: '{tenant}--{id}' });
      const write = (resource: string, tenant: string) =>
        invoices.fence.transaction(invoices.pool, resource, 1n, (client) =>
          client.query('UPDATE bills SET id = id WHERE tenant = $1', [tenant]),
        );
      await write('a--b-', 'a');
      await write('{id}--b', '{id}');
      await expect(write('b--b', '{id}')).rejects.toThrow('needs that of "{id}--b"');
      // The resource is `{tenant}--{id}`. So "a-" with "b" would have the same name as "a" with "-b".
      await expect(write('a---b', 'a-')).rejects.toThrow('one of its values contains the text between');
      await expect(write('a----b', 'a--')).rejects.toThrow('one of its values contains the text between');
      await invoices.pool.query('DROP TABLE bills');
    });

    it('S7: a column with a collation of its own can name the resource', async () => {
      await invoices.pool.query('ALTER TABLE invoices ALTER note TYPE text COLLATE "POSIX"');
      await invoices.guard({ resource: 'note:{note}' });
      const write = (resource: string) =>
        invoices.fence.transaction(invoices.pool, resource, 1n, (client) =>
          client.query("INSERT INTO invoices (id, note) VALUES (20, 'a')"),
        );
      await expect(write('note:b')).rejects.toThrow('needs that of "note:a"');
      await write('note:a');
    });

    it('S7: checks a row after other triggers have changed it', async () => {
      await invoices.pool.query(`
        CREATE OR REPLACE FUNCTION move() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.id := NEW.id + 100; RETURN NEW; END $$;
        CREATE TRIGGER move BEFORE INSERT ON invoices FOR EACH ROW EXECUTE FUNCTION move()`);
      await invoices.guard({ resource: 'invoice:{id}' });
      const insert = (client: { query(text: string): Promise<unknown> }) =>
        client.query('INSERT INTO invoices (id) VALUES (20)');
      await expect(invoices.fence.transaction(invoices.pool, 'invoice:20', 1n, insert)).rejects.toThrow(
        missingInWork,
      );
      await invoices.fence.transaction(invoices.pool, 'invoice:120', 1n, insert);
    });

    it("S7: can't be bypassed by writing directly to a partition", async () => {
      expectWarning('PAWL_GUARD_LIMITED', /does not see all writes to parts_2|public.invoices is gone/);
      await invoices.pool.query(`
        CREATE TABLE parts (id int, at int) PARTITION BY LIST (at);
        CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1)`);
      await invoices.guard({ table: 'parts', resource: 'ledger' });
      await invoices.pool.query('CREATE TABLE parts_2 PARTITION OF parts FOR VALUES IN (2)');
      for (const text of [
        'INSERT INTO parts VALUES (1, 1)',
        'INSERT INTO parts_1 VALUES (1, 1)',
        'INSERT INTO parts_2 VALUES (1, 2)',
      ]) {
        await expect(invoices.pool.query(text)).rejects.toThrow(missing);
        await invoices.fence.transaction(invoices.pool, 'ledger', 1n, (client) => client.query(text));
      }
      await expect(invoices.pool.query('TRUNCATE parts')).rejects.toThrow(missing);
      await expect(invoices.pool.query('TRUNCATE parts_1')).rejects.toThrow(missing);
      expect((await guardReport(invoices.pool)).guards).toContainEqual({
        table: 'public.parts',
        mode: 'enforce',
        resource: 'ledger',
      });
      await invoices.pool.query('DROP TABLE parts');
    });

    it("S7: applies to a role that has no privileges on the fence's tables", async () => {
      await invoices.guard();
      const role = `stranger_in_${invoices.database.name}`;
      await invoices.pool.query(`CREATE ROLE ${role} LOGIN; GRANT ALL ON invoices TO ${role}`);
      const own = invoices.connect('stranger', role);
      await expect(pay(own, 1)).rejects.toThrow(missing);
      await invoices.guard({ mode: 'audit' });
      await pay(own, 1);
      await own.end();
      expect((await guardReport(invoices.pool)).unfenced).toMatchObject([{ role, application: 'stranger' }]);
    });
  });

  describe('installation and removal', () => {
    it('reinstalling replaces the mode and resource, and removal leaves no trigger', async () => {
      await invoices.guard({ mode: 'audit', resource: 'a{id}b' });
      await invoices.guard({ mode: 'enforce', resource: "o'clock \\ {id}" });
      expect((await guardReport(invoices.pool)).guards).toEqual([
        { table: 'public.invoices', mode: 'enforce', resource: "o'clock \\ {id}" },
      ]);
      await invoices.fence.transaction(invoices.pool, "o'clock \\ 1", 1n, (client) => pay(client, 1));
      await expect(pay(invoices.pool, 1)).rejects.toThrow(missing);
      await removeGuard(invoices.pool, { table: 'invoices' });
      await removeGuard(invoices.pool, { table: 'invoices' });
      await pay(invoices.pool, 1, 3);
      expect(await guardReport(invoices.pool)).toEqual({ guards: [], unfenced: [] });
      const triggers = await invoices.pool.query("SELECT 1 FROM pg_trigger WHERE tgname LIKE '%pawl%'");
      expect(triggers.rows).toEqual([]);
    });

    it('S7: a change of mode leaves no moment without a guard', async () => {
      await invoices.guard({ mode: 'audit' });
      const modes = [];
      // Each query commits by itself, so other connections can only see the states between two queries.
      const observed = {
        async query(text) {
          const result = await invoices.pool.query(text);
          modes.push((await guardReport(invoices.pool)).guards[0]?.mode);
          return result;
        },
      };
      await installGuard(observed, { table: 'invoices', mode: 'enforce' });
      expect([...new Set(modes)]).toEqual(['audit', 'enforce']);
      await removeGuard(invoices.pool, { table: 'invoices' });
    });

    it('guardReport and removeGuard create nothing if no guard was ever installed', async () => {
      const schema = 'never_made';
      expect(await guardReport(invoices.pool, { schema })).toEqual({ guards: [], unfenced: [] });
      await removeGuard(invoices.pool, { table: 'invoices', schema });
      const made = await invoices.pool.query("SELECT 1 FROM pg_namespace WHERE nspname = 'never_made'");
      expect(made.rows).toEqual([]);
    });

    it('supports quoted schema, table and column names', async () => {
      await invoices.pool.query(
        'CREATE SCHEMA IF NOT EXISTS "My Schema"; CREATE TABLE "My Schema"."a ""b" ("I d" int)',
      );
      await invoices.guard({ table: '"My Schema"."a ""b"', resource: 'x{I d}' });
      await expect(invoices.pool.query('INSERT INTO "My Schema"."a ""b" VALUES (1)')).rejects.toThrow(/"x1"/);
      await invoices.pool.query('DROP SCHEMA "My Schema" CASCADE');
    });

    it.each([
      ['a table that is not there', { table: 'nothing' }],
      ['a view', { table: 'pg_catalog.pg_tables' }],
      ['no name', { table: '' }],
      ['a column that is not there', { resource: 'invoice:{number}' }],
      ['a brace that is not closed', { resource: 'invoice:{id' }],
      ['an empty resource', { resource: '' }],
      ['no mode', { mode: 'watch' as 'audit' }],
      ['a schema that is none', { schema: 'x; y' }],
    ])('installGuard throws a usage error for %s', async (_what, options) => {
      await expect(invoices.guard(options)).rejects.toThrow(usage);
    });

    it("installGuard gives up after lockTimeoutMs if a writer's transaction is open", async () => {
      await invoices.inTransaction(async (client) => {
        await pay(client, 1);
        await expect(invoices.guard({ lockTimeoutMs: 50 })).rejects.toThrow(/lock timeout/);
      });
      expect((await guardReport(invoices.pool)).guards).toEqual([]);
    });
  });
});
