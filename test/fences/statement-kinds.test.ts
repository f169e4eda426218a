import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { endsTransaction } from '../../src/fences/statement-kinds.ts';

const DIALECTS = ['postgres', 'mysql', 'sqlite'] as const;

it.each([
  'COMMIT',
  ' rollback;',
  'BEGIN',
  'ROLLBACK AND CHAIN',
  '/* why */ commit',
  '-- why\ncommit',
  "UPDATE a SET b = 'it''s'; COMMIT; UPDATE a SET b = 'c'",
])('S7: %j ends a transaction in every dialect', (text) => {
  for (const dialect of DIALECTS) expect(endsTransaction(text, dialect), dialect).toBe(true);
});

it.each([
  'SAVEPOINT a',
  'ROLLBACK TO SAVEPOINT a',
  'rollback work to a',
  'RELEASE SAVEPOINT a',
  'SELECT CASE WHEN a THEN 1 END; SELECT 2',
  "SELECT '; COMMIT'; SELECT 1 -- ; COMMIT",
  'UPDATE commits SET rollback = 1',
  '',
])("%j doesn't end a transaction in any dialect", (text) => {
  for (const dialect of DIALECTS) expect(endsTransaction(text, dialect), dialect).toBe(false);
});

it.each([
  ['postgres', 'END', true],
  ['postgres', "PREPARE TRANSACTION 'a'", true],
  ['postgres', 'CREATE TABLE a (b int)', false],
  ['postgres', 'DO $x$ BEGIN PERFORM 1; END $x$', false],
  ['postgres', "SELECT E'\\'; COMMIT'; SELECT 1", false],
  ['postgres', "SELECT '\\'; COMMIT", true],
  ['postgres', 'CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; END', false],
  ['mysql', 'CREATE TABLE a (b int)', true],
  ['mysql', 'TRUNCATE a', true],
  ['mysql', 'SET SESSION autocommit = 1', true],
  ['mysql', '/*!50000 COMMIT */', true],
  ['mysql', 'CREATE TEMPORARY TABLE a (b int)', false],
  ['mysql', "SELECT '\\'; COMMIT'; SELECT 1", false],
  ['sqlite', 'CREATE TRIGGER t AFTER INSERT ON a BEGIN DELETE FROM b; END', false],
  ['sqlite', 'CREATE TRIGGER t AFTER INSERT ON a BEGIN DELETE FROM b; END; END', true],
] as const)('in %s, %j ends a transaction: %s', (dialect, text, expected) => {
  expect(endsTransaction(text, dialect)).toBe(expected);
});

it('endsTransaction ignores the contents of any string literal, and still finds a COMMIT after it', async () => {
  const piece = fc.constantFrom(';', ' COMMIT', "''", '"', '`', '--', '/*', '*/', '$$', '#', '\n');
  await fc.assert(
    fc.property(fc.array(piece), fc.constantFrom(...DIALECTS), (pieces, dialect) => {
      const text = `UPDATE a SET b = '${pieces.join('')}'`;
      expect([text, `${text}; COMMIT`].map((each) => endsTransaction(each, dialect))).toEqual([false, true]);
    }),
  );
});

it.each([
  ['a long value', (size) => `INSERT INTO a VALUES ('${'A'.repeat(size)};')`],
  ['escapes', (size) => `INSERT INTO a VALUES (E'${'\\\\'.repeat(size / 2)}')`],
  ['spaces', (size) => `SELECT ${' '.repeat(size)}1`],
  ['one word', (size) => `SELECT 0x${'A'.repeat(size)}`],
  ['many values', (size) => `INSERT INTO a VALUES ${"(1, 'abcdefghijklmnop'),".repeat(size / 25)}(1)`],
  ['comments', (size) => `${`/* ${'x'.repeat(94)} */`.repeat(size / 100)}SELECT 1`],
  ['dollars', (size) => `SELECT ${'$1234567, '.repeat(size / 10)}1`],
  ['settings', (size) => `SET ${`@${'a'.repeat(44)} = 1,`.repeat(size / 50)} @b = 1`],
])(
  'endsTransaction finds the COMMIT after a 50 MB statement with %s',
  (_, make) => {
    const text = `${make(50_000_000)}; SELECT 1; COMMIT`;
    for (const dialect of DIALECTS) {
      expect(endsTransaction(text, dialect)).toBe(true);
      expect(endsTransaction(`${make(1000)}; SELECT 1`, dialect)).toBe(false);
    }
  },
  120_000,
);
