import { describe, expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { Bench } from '../cli/cli.ts';
import { quoted } from '../support/shell.ts';

const bench = new Bench();

const STEPS = {
  'lease.transaction': "lease.transaction(db, (tx) => tx.exec('UPDATE account SET balance = balance + 1'))",
  once: "once(store, 'email-' + (row % 100), () => 'sent', { onCrash: 'refuse' })",
};

/** Repeats a step under a lock for longer than the default TTL, and prints whether it has kept the lock. */
const programWith = (step: string) => `
  import { DatabaseSync } from 'node:sqlite';
  import { connect } from 'pawl';
  import { once, sqliteOnceStore } from 'pawl/fences/once';

  const pawl = await connect(process.env.PAWL_DB);
  const db = new DatabaseSync(${JSON.stringify(bench.path('app.db'))});
  db.exec('PRAGMA journal_mode = WAL; CREATE TABLE account AS SELECT 0 AS balance');
  const store = sqliteOnceStore(db);
  const outcome = await pawl.withLock('interest', async (lease) => {
    console.log('started');
    for (let row = 0, endMs = Date.now() + 13_000; Date.now() < endMs; row++) { ${step} }
    return 'kept';
  }).catch((error) => error.code);
  console.log(outcome);
  await pawl.close();`;

describe.each(Object.entries(STEPS))('a long loop of %s on SQLite', (_, step) => {
  it('C2: keeps its lease', async () => {
    const program = quoted(programWith(`await ${step};`));
    const loop = bench.shell(
      `${process.execPath} --conditions=pawl-source --input-type=module -e ${program}`,
    );
    await loop.prints('started');
    await using rival = await connect(bench.db);
    await rival.acquire('interest', { waitMs: 60_000 });
    expect(await loop.ended).toMatchObject({ code: 0, stdout: 'started\nkept\n' });
  });
});
