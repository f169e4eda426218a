import Database from 'better-sqlite3';
import { describe, expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { Bench } from '../cli/cli.ts';
import { quoted } from '../support/shell.ts';

const bench = new Bench();

/** Takes a lock after another SQLite library in this process has used `data`. @returns whether a second process gets it too */
async function hasTwoHolders(locks: string, data: string) {
  await using pawl = await connect(locks);
  new Database(data).exec('CREATE TABLE IF NOT EXISTS invoice (total)').close();
  await pawl.acquire('invoice', { ttlMs: 600_000 });
  const { code } = await bench.start(['run', 'invoice', '--db', locks, '--wait', '0', '--', 'true']).ended;
  expect([0, 75]).toContain(code);
  return code === 0;
}

it("S2: a file that gets the application's tables after connect grants no lock, until the locks are moved (docs/databases/sqlite.md)", async () => {
  const data = bench.path('data.db');
  await expect(hasTwoHolders(data, data)).rejects.toThrow('pawl move');
  expect((await bench.start(['move', '--from', data, '--to', bench.db]).ended).code).toBe(0);
  expect(await hasTwoHolders(bench.db, data)).toBe(false);
});

describe("the application's own file as the path of the locks", () => {
  /**
   * Runs `steps` in an application that then writes a row, and is killed. `lock()` prints what Pawl says, and `begin()` opens the
   * database with `library`, and writes a row.
   */
  async function run(steps: string, library = 'better-sqlite3') {
    const program = `
      import { createRequire } from 'node:module';
      import { createPawl } from 'pawl';
      const path = process.env.PAWL_DB;
      const pawl = createPawl(path, { log() {} });
      const lock = () => pawl.withLock('x', () => 'locked').catch((error) => error.message).then(console.log);
      let db;
      function begin(mode = 'WAL') {
        const Database = createRequire('${import.meta.url}')('${library}');
        db = new (Database.DatabaseSync ?? Database)(path);
        db.exec('PRAGMA journal_mode = ' + mode + '; CREATE TABLE IF NOT EXISTS orders (id); INSERT INTO orders VALUES (1)');
      }
      ${steps};
      await pawl.close();
      gc();
      db.exec('INSERT INTO orders VALUES (2)');
      process.kill(process.pid, 'SIGKILL');`;
    const node = `${process.execPath} --expose-gc --conditions=pawl-source --input-type=module`;
    const { stdout } = await bench.shell(`exec ${node} -e ${quoted(program)}`).ended;
    const db = new Database(bench.db);
    const rows = db.prepare('SELECT count(*) FROM orders').pluck().get();
    db.close();
    return [stdout, rows];
  }
  const FOREIGN = expect.stringContaining('another application');

  it.each(['better-sqlite3', 'libsql'])('is rejected, and %s keeps its rows', async (library) => {
    expect(await run('begin(); await lock(); await lock()', library)).toEqual([FOREIGN, 2]);
  });

  it('keeps the rows of an application that opens it after the rejection', async () => {
    new Database(bench.db).exec('PRAGMA journal_mode = WAL; CREATE TABLE orders (id)').close();
    expect(await run('await lock(); begin(); await lock()')).toEqual([FOREIGN, 2]);
  });

  it.each(['DELETE', 'WAL'])('leaves an open transaction alone in the journal mode %s', async (mode) => {
    const steps = `begin('${mode}');
      db.exec('PRAGMA cache_size = 10; BEGIN');
      for (let i = 0; i < 1000; i += 1) db.exec('INSERT INTO orders VALUES (randomblob(500))');
      await lock();
      const rival = 'new (require("node:sqlite").DatabaseSync)(process.env.PAWL_DB).exec("BEGIN IMMEDIATE")';
      console.log(process.getBuiltinModule('child_process').spawnSync(process.execPath, ['-e', rival]).stderr.toString());
      db.exec('COMMIT')`;
    expect(await run(steps)).toEqual([
      expect.stringMatching(/another application.*database is locked/s),
      1002,
    ]);
  });

  it.each(['better-sqlite3', 'libsql'])(
    'keeps the rows of %s if Pawl has created the file, and is rejected at the next start',
    async (library) => {
      expect(await run('await lock(); begin()', library)).toEqual(['locked\n', 2]);
      expect(await run('begin(); await lock()', library)).toEqual([expect.stringContaining('pawl move'), 4]);
      const locks = bench.path('own.db');
      expect((await bench.start(['move', '--from', bench.db, '--to', locks]).ended).code).toBe(0);
      await (await connect(locks)).close();
    },
  );

  it('is accepted if Pawl has created it, and the application uses the same library', async () => {
    await run('await lock(); begin()', 'node:sqlite');
    expect(await run('begin(); await lock()', 'node:sqlite')).toEqual(['locked\n', 4]);
  });
});
