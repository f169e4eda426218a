import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { CELLS } from './cells.ts';
import { newMysql } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { sqlite } from './databases/sqlite.ts';
import { loadDrivers } from './load-drivers.ts';

/** More than the default size of each library's pool. */
const ROUNDS = 12;

/** Canceling this statement has no effect, so Pawl has to terminate its connection. */
const IGNORES_CANCELS = `DO 'BEGIN LOOP BEGIN PERFORM pg_sleep(600); EXCEPTION WHEN query_canceled THEN END; END LOOP; END'`;

/** A call that waits for a connection that was never given back would hang until the test times out. */
const orStuck = (call) => Promise.race([call, sleep(60_000, 'stuck', { ref: false })]);

/* In all these cases the transaction is already gone when the library sends its `ROLLBACK`, so that statement fails. */
describe.each([
  ['Postgres', postgres, 'SELECT pg_terminate_backend(pg_backend_pid())'],
  ['MySQL', newMysql(), 'KILL CONNECTION_ID()'],
  ['SQLite', sqlite, 'INSERT OR ROLLBACK INTO invoice VALUES (1, 0)'],
])('when %s ends a fenced transaction', (name, deployment, endsTransaction) => {
  if (!deployment.have()) return it.skip('needs the server');
  beforeAll(() => deployment.start(), 600_000);
  afterAll(() => deployment.stop());

  const cells = CELLS.filter(
    ({ database, isInBun, lacks }) => database === name && !isInBun && !lacks.support && !lacks.reconnection,
  );
  beforeAll(() => loadDrivers(deployment, cells), 600_000);

  /** Runs `fault`, and then checks that the client still works and can be closed. */
  async function expectToSurvive(expect, open, fault) {
    const database = await (await deployment.reserve())();
    const [client, pawl] = [await open(await database.address()), await connect(memoryEngine())];
    const write = () => pawl.transaction('invoice', client.db, (tx) => client.write(tx, 1));
    try {
      await pawl.transaction('invoice', client.db, () => {});
      await fault(client, pawl);
      // After it has reconnected, postgres.js 3 reports the old connection's error once more.
      await orStuck(write().catch((error) => (error.retryable ? write() : Promise.reject(error))));
      expect(await database.value()).toBe(1);
      expect(await orStuck(client.close())).not.toBe('stuck');
    } finally {
      await pawl.close();
      await database.stop();
    }
  }

  it.concurrent.for(cells)('the client leaks no connection: $library', ({ connect: open }, { expect }) =>
    expectToSurvive(expect, open, async (client, pawl) => {
      for (let round = 0; round < ROUNDS; round += 1) {
        const call = pawl.transaction('invoice', client.db, (tx) => client.run(tx, endsTransaction));
        await expect(orStuck(call)).rejects.toThrow();
      }
    }),
  );

  it.concurrent.for(name === 'Postgres' ? cells : [])(
    'H3: the pool replaces a connection that Pawl has terminated at maxHoldMs: $library',
    ({ connect: open }, { expect }) =>
      expectToSurvive(expect, open, async (client, pawl) => {
        const lease = await pawl.acquire('invoice', { maxHoldMs: 3000 });
        const hang = (tx) => client.run(tx, IGNORES_CANCELS);
        await expect(lease.transaction(client.db, hang, { maxIdleMs: 600_000 })).rejects.toThrow('maxHoldMs');
      }),
  );
});
