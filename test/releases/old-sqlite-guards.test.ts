import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as today from '../../src/fences/sqlite/index.ts';
import { PREVIOUS, release } from './release.ts';

const [first, previous] = await Promise.all(
  [release('0.1.0', '4c317ed'), release('0.1.0', 'e9f8702')].map((release) =>
    release.load('pawl/fences/sqlite'),
  ),
);

function guardedBy4c317ed() {
  const db = new DatabaseSync(':memory:');
  onTestFinished(() => db.close());
  db.exec('CREATE TABLE enforced (id INT, part TEXT); CREATE TABLE audited (id INT)');
  first.installGuard(db, {
    table: 'enforced',
    resource: "it's pawl_fence_carried {id}{part}",
    mode: 'enforce',
  });
  first.installGuard(db, { table: 'audited', mode: 'audit' });
  db.exec('INSERT INTO audited VALUES (1)');
  return db;
}

const objectsOf = (db) =>
  db
    .prepare('SELECT name FROM sqlite_master ORDER BY name')
    .all()
    .map(({ name }) => name);

describe('SQLite guards installed by 0.1.0 (4c317ed)', () => {
  it('S7: accept fenced writes from this release and from e9f8702, and reject unfenced ones', () => {
    const db = guardedBy4c317ed();
    const write = () => db.exec("INSERT INTO enforced VALUES (1, 'a')");
    for (const { sqliteFence, guardReport } of [today, previous]) {
      const fence = sqliteFence(db);
      fence.transaction("it's pawl_fence_carried 1a", 5n, write);
      expect(() => fence.transaction('another', 5n, write)).toThrow(/another resource/);
      expect(write).toThrow(/no token/);
      expect(guardReport(db)).toMatchObject({ guards: [{}, {}], unfenced: [{ table: 'audited', count: 1 }] });
    }
    db.exec('INSERT INTO audited VALUES (2)');
    expect(today.guardReport(db).unfenced).toMatchObject([{ count: 2 }]);
  });

  it('can be listed by guardReport on a read-only database', () => {
    const db = guardedBy4c317ed();
    db.exec('PRAGMA query_only = ON');
    expect(today.guardReport(db)).toEqual(first.guardReport(db));
  });

  it('can be removed', () => {
    const db = guardedBy4c317ed();
    for (const table of ['enforced', 'audited']) today.removeGuard(db, { table });
    expect(objectsOf(db)).toEqual(['audited', 'enforced', 'pawl_fence']);
  });

  it('keep their records if e9f8702 has installed one of them again', () => {
    const db = guardedBy4c317ed();
    previous.installGuard(db, { table: 'audited', mode: 'audit' });
    db.exec('INSERT INTO audited VALUES (2), (3)');
    today.installGuard(db, { table: 'audited', mode: 'audit' });
    expect(today.guardReport(db)).toMatchObject({ guards: [{}, {}], unfenced: [{ count: 3 }] });
  });

  it('stay usable for 4c317ed if the upgrade fails', () => {
    const db = guardedBy4c317ed();
    db.exec('CREATE TABLE pawl_fence$unfenced (wrong INT)');
    expect(() => today.sqliteFence(db)).toThrow();
    first
      .sqliteFence(db)
      .transaction("it's pawl_fence_carried 1a", 5n, () => db.exec("INSERT INTO enforced VALUES (1, 'a')"));
    expect(first.guardReport(db).unfenced).toHaveLength(1);
  });

  it('are not confused with a table of the user', () => {
    const db = new DatabaseSync(':memory:');
    today.sqliteFence(db, { table: 'pawl_fence_carried' });
    today.sqliteFence(db);
    expect(objectsOf(db)).toEqual(['pawl_fence', 'pawl_fence_carried']);
  });
});

it.each([release('0.1.0', 'e9f8702'), PREVIOUS])(
  'release %s reads a guard of this release, and a guard of a newer format is rejected',
  async (release) => {
    const db = new DatabaseSync(':memory:');
    db.exec('CREATE TABLE t (id INT)');
    today.installGuard(db, { table: 't', mode: 'audit' });
    expect((await release.load('pawl/fences/sqlite')).guardReport(db).guards).toEqual([
      { table: 't', mode: 'audit' },
    ]);
    const { name, sql } = db.prepare("SELECT name, sql FROM sqlite_master WHERE type = 'trigger'").get();
    db.exec(`DROP TRIGGER ${name}; ${sql.replace('"format":2', '"format":3')}`);
    expect(() => today.installGuard(db, { table: 't', mode: 'enforce' })).toThrow(/has format 3/);
  },
);
