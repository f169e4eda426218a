import { expect, it } from 'vitest';
import { assemble, CHECKOUT } from '../samples/assemble.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { runProgram } from '../support/servers/server-tools.ts';

it.skipIf(!havePostgres())(
  "the sample for locking a record doesn't overwrite the job sample's update (docs/tasks/jobs.md, docs/fences.md)",
  async () => {
    const database = new PostgresDatabase();
    await database.create();
    const [, table] = /^```sql\n(.*?)^```/ms.exec(CHECKOUT.read('docs/tasks/jobs.md'));
    const job = assemble('// sample: pay-interest\n', 'docs/tasks/jobs.md').replace('pawl.every', 'void ');
    const request = assemble('// sample: async function addUsage\n', 'docs/tasks/entity.md');
    const program = `
    import { AsyncResource } from 'node:async_hooks';
    import { setTimeout as sleep } from 'node:timers/promises';
    import { connect } from 'pawl';
    import { Pool } from 'pg';

    const pool = new Pool({ connectionString: process.env.DATABASE_URL });
    const pawl = await connect(pool);
    await pool.query(${JSON.stringify(table)});
    await pool.query('CREATE TABLE account (id int, balance int); INSERT INTO account VALUES (1, 0), (2, 0)');
    ${job}
    ${request.replaceAll('invoice', 'account').replaceAll('total', 'balance')}

    const runJob = AsyncResource.bind(() => pawl.withLock('pay-interest', (lease) => payInterest(lease, new Date(0))));
    let running;
    const pricing = {
      // Between the request's read and its write, the job gets as far as it can.
      async quote() {
        let isDone = false;
        running = runJob().finally(() => (isDone = true));
        while (!isDone && (await pawl.inspect('account:1')).waiters.length === 0) await sleep(20);
        return 50;
      },
    };
    await addUsage(1);
    await running;
    const { rows } = await pool.query('SELECT balance FROM account ORDER BY id');
    console.log(rows.map(({ balance }) => balance).join());
    await pawl.close();
    await pool.end();`;
    expect(runProgram(program, { DATABASE_URL: database.url })).toBe('51,1\n');
  },
);
