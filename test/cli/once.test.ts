import { existsSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { escaped, unescaped } from '../../src/cli/output/escapes.ts';
import { once, sqliteOnceStore } from '../../src/once/index.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const pawlOnce = (...args) => bench.run('once', '--db', bench.db, ...args);

/** Stores unfinished runs, each given as its key, its run id and the time when it became overdue. */
function leave(...runs) {
  using db = new DatabaseSync(bench.db);
  sqliteOnceStore(db);
  for (const run of runs)
    db.prepare('INSERT INTO pawl_once (key, run, runs, done, until) VALUES (?, ?, 1, 0, ?)').run(...run);
}

describe('pawl once', () => {
  it('lists the oldest run first, as a table or as JSON', async () => {
    leave(['a', 'r1', 86_400_000], ['b', 'r2', 1000]);
    expect((await pawlOnce('ls')).stdout.split('\n')).toEqual([
      'RUN  OVERDUE SINCE         STARTED  PROCESS  KEY',
      'r2   1970-01-01T00:00:01Z  unknown  unknown  b',
      'r1   1970-01-02T00:00:00Z  unknown  unknown  a',
      '',
    ]);
    const unknown = { state: 'unfinished', host: null, pid: null, startedAtMs: null };
    expect(JSON.parse((await pawlOnce('ls', '--json')).stdout)).toEqual([
      { key: 'b', run: 'r2', ...unknown, overdueSinceMs: 1000 },
      { key: 'a', run: 'r1', ...unknown, overdueSinceMs: 86_400_000 },
    ]);
  });

  it('O9: only lists a running payment with --all, and names its process', async () => {
    using db = new DatabaseSync(bench.db);
    const note = { host: 'web-1', pid: 7, startedAtMs: 1000 };
    sqliteOnceStore(db).begin('k', 'r1', { runMs: 3_600_000, takeOver: false, note });
    expect(JSON.parse((await pawlOnce('ls', '--json')).stdout)).toEqual([]);
    expect((await pawlOnce('ls', '--all')).stdout).toMatch(
      /^r1 +running +1970-01-01T00:00:01Z +7@web-1 +k$/m,
    );
  });

  it('O9: lists a run that has been renewed for an hour, because it may hang', async () => {
    using db = new DatabaseSync(bench.db);
    for (const minutes of [59, 61]) {
      const note = { startedAtMs: Date.now() - minutes * 60_000, isRenewed: true };
      sqliteOnceStore(db).begin(`after ${minutes}`, 'r1', { runMs: 60_000, takeOver: false, note });
    }
    expect(JSON.parse((await pawlOnce('ls', '--json')).stdout)).toMatchObject([
      { key: 'after 61', state: 'running' },
    ]);
  });

  it("O9: shows a run's error below its row, and escapes it", async () => {
    using db = new DatabaseSync(bench.db);
    const fail = () => Promise.reject(new Error('no\nmail'));
    await once(sqliteOnceStore(db), 'k', fail, { onCrash: 'refuse' }).catch(() => {});
    expect((await pawlOnce('ls')).stdout).toMatch(/ k\n {2}Error: no\\u\{a\}mail\n$/);
    expect(JSON.parse((await pawlOnce('ls', '--json')).stdout)).toMatchObject([{ error: 'no\nmail' }]);
  });

  it('finds the database in PAWL_DB, as pawl fence clean does', async () => {
    await bench.run('migrate');
    leave(['a', 'r1', 1]);
    const run = (line) => bench.runWith({ PAWL_DB: bench.db }, ...line.split(' '));
    expect(await run('once finish a --run r1 --no-value')).toMatchObject({ code: 0 });
    expect((await run('fence clean --once-older-than 0')).stdout).toContain('Deleted 1 record of once');
    expect(await bench.runWith({ PAWL_DB: 'redis://127.0.0.1:1' }, 'once', 'ls')).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('the records of once'),
    });
  });

  it('prefers PAWL_ONCE and reads PAWL_ONCE_TABLE, which pawl fence clean ignores', async () => {
    await bench.run('migrate');
    using db = new DatabaseSync(bench.path('app.db'));
    const store = sqliteOnceStore(db, { table: 'payments' });
    store.begin('a', 'r1', { runMs: 0, takeOver: false });
    const run = (line: string) =>
      bench.runWith({ PAWL_ONCE: bench.path('app.db'), PAWL_ONCE_TABLE: 'payments' }, ...line.split(' '));
    expect(await run('once finish a --run r1 --value 1')).toMatchObject({ code: 0 });
    expect((await run('fence clean --once-older-than 0')).stdout).toContain('Deleted 0 records of once');
    expect(await once(store, 'a', () => 2, { onCrash: 'refuse' })).toBe(1);
  });

  it("doesn't clean up for an age that may mean months or minutes", async () => {
    await bench.run('migrate');
    const clean = (age: string) => bench.run('fence', 'clean', '--once-older-than', age);
    for (const age of ['3m', '1.5 m'])
      expect(await clean(age)).toMatchObject({ code: 64, stderr: expect.stringMatching(/months\sas\sdays/) });
    for (const age of ['3min', '1h30m', '500ms', '90d']) expect(await clean(age)).toMatchObject({ code: 0 });
  });

  it('reports what it has settled as JSON', async () => {
    leave(['a', 'r1', 1], ['b', 'r2', 1]);
    const finished = await pawlOnce('finish', 'a', '--run', 'r1', '--no-value', '--keep', '1h', '--json');
    expect(JSON.parse(finished.stdout)).toEqual({ key: 'a', run: 'r1', finished: true, keepMs: 3_600_000 });
    const forgotten = await pawlOnce('forget', 'b', '--run', 'r2', '--json');
    expect(JSON.parse(forgotten.stdout)).toEqual({ key: 'b', run: 'r2', forgotten: true });
    expect((await pawlOnce('ls')).stdout).toBe(`No run of once is unfinished in ${bench.db}.\n`);
  });

  it.each([
    ['list', 'The actions are: ls, finish, forget'],
    ['ls k', 'takes no KEY'],
    ['ls --run r', 'does not use --run'],
    ['ls --table a;b', 'must be a name'],
    ['forget --run r', 'KEY is missing'],
    ['forget k --run r --all', 'does not use --all'],
    ['forget k', '--run is missing'],
    ['forget k --run r --value 1', 'does not use --value'],
    ['finish k --run r', 'either --value JSON or --no-value'],
    ['finish k --run r --value 1 --no-value', 'either --value JSON or --no-value'],
    ['finish k --run r --value ch_1', '--value must be JSON'],
    ['finish k --run r --value 1e999', 'too large'],
    ['finish k --run r --no-value --keep 30', 'with its unit'],
    ['finish k --run r --no-value --keep 0', 'above 0'],
    ['finish k --run r --no-value --keep 6m', '30min'],
  ])('rejects "%s", and changes nothing', async (line, advice) => {
    leave(['k', 'r', 1]);
    expect(await pawlOnce(...line.split(' '))).toMatchObject({
      code: 64,
      stderr: expect.stringContaining(advice),
    });
    expect(JSON.parse((await pawlOnce('ls', '--json')).stdout)).toHaveLength(1);
  });

  it('does not create a missing file, and rejects the table of a newer format', async () => {
    expect((await pawlOnce('ls')).code).toBe(69);
    expect(existsSync(bench.db)).toBe(false);
    using db = new DatabaseSync(bench.db);
    db.exec('CREATE TABLE pawl_once (key /* pawl format 2 revision 0 */)');
    expect((await pawlOnce('ls')).stderr).toContain('Upgrade Pawl');
  });

  it('warns in its help that forgetting can spend a refresh token twice', async () => {
    expect((await pawlOnce('forget', '--help')).stdout).toMatch(/singleUse[^$]*refresh\stoken\stwice/);
  });

  it('can read back every key that it prints', async () => {
    const part = fc.oneof(
      fc.constantFrom('\\', 'u{', 'a}', "'", '-', ' ', '\n'),
      fc.string({ unit: 'binary' }),
    );
    await fc.assert(
      fc.property(fc.array(part), (parts) => {
        const key = parts.join('');
        expect(escaped(key)).not.toMatch(/^[- ]| $| {2}|['\p{Cc}]/u);
        expect(unescaped(escaped(key))).toBe(key);
      }),
    );
  });
});
