import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { emptySqlite } from '../guarded-databases.ts';
import { guardsFitRealTables, guardWarnings, REFUSED, withInvoices } from '../real-tables.ts';

describe('guards on real tables in SQLite', () => {
  guardsFitRealTables(emptySqlite);

  it('S7: REPLACE needs the token of each row that it deletes', async () => {
    const { guard, as, sql, totals } = await withInvoices(emptySqlite);
    await guard({ resource: 'invoice:{id}' });
    const replaces = [
      "REPLACE INTO invoice (id, number) VALUES (1, 'B')",
      "UPDATE OR REPLACE invoice SET number = 'B' WHERE id = 1",
    ];
    for (const text of replaces) await expect(as('invoice:1', text)).rejects.toThrow('refused this DELETE');
    await as('invoice:1', "REPLACE INTO invoice (id, number, total) VALUES (1, 'A', 3)");
    await as(['invoice:1', 'invoice:2'], replaces[1]);
    expect(await totals()).toEqual([3]);
    await sql(
      'CREATE TABLE tag (a TEXT, b TEXT COLLATE NOCASE, PRIMARY KEY (a, b) ON CONFLICT REPLACE) WITHOUT ROWID',
      "INSERT INTO tag VALUES ('a', 'b')",
    );
    await guard({ table: 'tag', allowInsert: true });
    await sql("INSERT INTO tag VALUES ('a', 'c')");
    await expect(sql("INSERT INTO tag VALUES ('a', 'B')")).rejects.toThrow(REFUSED);
  });

  it('S7: only sees a REPLACE through a partial index with recursive_triggers (docs/internals/promises.md)', async () => {
    const { guard, sql, totals } = await withInvoices(emptySqlite);
    await sql(
      'UPDATE invoice SET total = id',
      'CREATE UNIQUE INDEX positive ON invoice (total) WHERE total > 0',
    );
    await guard({ allowInsert: true });
    const replace = "REPLACE INTO invoice (number, total) VALUES ('C', 1)";
    await expect(sql('PRAGMA recursive_triggers = ON', replace)).rejects.toThrow(REFUSED);
    await sql('PRAGMA recursive_triggers = OFF', replace);
    expect(await totals()).toEqual([2, 1]);
  });

  it('warns about a lost guard before the first fenced write returns', async () => {
    const { guard, sql, as } = await withInvoices(emptySqlite);
    await sql('CREATE TABLE lost (id INT)');
    await guard({ table: 'lost' });
    await sql('DROP TABLE lost', 'CREATE TABLE lost (id INT)');
    const messages = guardWarnings();
    await as('a', 'SELECT 1');
    expect(messages).toEqual([expect.stringContaining('lost is gone')]);
  });

  it('U3: stores the settings added after 0.2.0 as a new revision of the same format', async () => {
    const { guard, db } = await withInvoices(emptySqlite);
    await guard({ allowInsert: true });
    const { sql } = db.prepare("SELECT sql FROM sqlite_master WHERE type = 'trigger'").get();
    expect(sql).toContain('/*pawl {"format":2,"revision":1,');
  });

  it('a bulk update under a pattern builds no temporary table for each row', async () => {
    const { guard, db } = await withInvoices(emptySqlite);
    await guard({ resource: '{customer}:{id}' });
    const conditions = db
      .prepare("SELECT sql FROM sqlite_master WHERE type = 'trigger' AND name LIKE '%update'")
      .all()
      .map(({ sql }) => /\nWHEN (.*) \/\*pawl/s.exec(sql)[1]);
    expect(conditions).toHaveLength(2);
    for (const condition of conditions) {
      db.exec(
        `CREATE TABLE probe (id, number, customer); CREATE TRIGGER probe AFTER UPDATE ON probe WHEN ${condition} BEGIN SELECT 1; END`,
      );
      const steps = db.prepare('EXPLAIN UPDATE probe SET id = 1').all();
      const ofTrigger = steps.slice(steps.findLastIndex(({ addr }) => addr === 0));
      expect(ofTrigger.map(({ opcode }) => opcode)).not.toContain('OpenEphemeral');
      db.exec('DROP TABLE probe');
    }
  });

  it('an audit records the row that REPLACE deletes', async () => {
    const { guard, sql, guards, db } = await withInvoices(emptySqlite);
    await guard({ mode: 'audit', allowInsert: true });
    await sql("REPLACE INTO invoice (number) VALUES ('A')", "INSERT INTO invoice (number) VALUES ('C')");
    expect(guards.guardReport(db).unfenced).toMatchObject([{ operation: 'DELETE', count: 1 }]);
  });

  it('accepts valid inserts after a unique index and its column were dropped, even if a row has rowid -1', async () => {
    const { guard, sql, guards, db } = await withInvoices(emptySqlite);
    const warnings = guardWarnings();
    await sql(
      'CREATE UNIQUE INDEX by_note ON invoice (note)',
      "INSERT INTO invoice (id, note) VALUES (-1, 'a')",
    );
    await guard({ resource: 'invoice:{id}', allowInsert: true });
    await sql('DROP INDEX by_note', "INSERT INTO invoice (note) VALUES ('a')");
    await sql('ALTER TABLE invoice DROP COLUMN note', 'INSERT INTO invoice DEFAULT VALUES');
    await expect(sql('REPLACE INTO invoice (id) VALUES (-1)')).rejects.toThrow(REFUSED);
    guards.guardReport(db);
    expect(warnings).toEqual([expect.stringContaining('unique indexes')]);
  });

  it('S7: rejects an unfenced cascading delete, even while another connection bypasses the guard', async () => {
    const { guard, sql, address } = await withInvoices(emptySqlite);
    await guard();
    using other = new DatabaseSync(address);
    other.exec(
      'CREATE TEMP TRIGGER b BEFORE INSERT ON "pawl_fence$unfenced" BEGIN SELECT RAISE(IGNORE); END',
    );
    await expect(sql('DELETE FROM customer')).rejects.toThrow(REFUSED);
    other.exec('DELETE FROM customer');
  });

  it('the report names a dropped internal table, and the guard can still be removed', async () => {
    const { guard, sql, guards, db } = await withInvoices(emptySqlite);
    const warnings = guardWarnings();
    await guard({ mode: 'audit' });
    await sql('DROP TABLE pawl_fence$unfenced');
    guards.guardReport(db);
    expect(warnings).toEqual([expect.stringContaining('pawl_fence$unfenced was dropped')]);
    guards.removeGuard(db, { table: 'invoice' });
    await sql('DELETE FROM invoice');
  });
});
