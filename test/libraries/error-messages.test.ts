import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { TcpProxy } from '../../packages/lab/src/torture/tcp-proxy.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { CELLS } from './cells.ts';
import { mysql2, pgPool } from './clients/drivers.ts';
import { prisma } from './clients/prisma.ts';
import { newMariadb } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

/** Stands for personal data in a query. It fits into the column `total`, so that each library binds it in its own way. */
const SECRET = 987_654_321;

/** The log entry for a promise that is passed to `waitUntil` and fails. */
async function loggedFailure(fail): Promise<string> {
  const messages = [];
  const pawl = await connect(memoryEngine(), { log: ({ message }) => messages.push(message) });
  onTestFinished(() => pawl.close());
  await pawl.withLock('a', (lease) => lease.waitUntil(Promise.resolve().then(fail)));
  await expect.poll(() => messages.join()).toContain('was rejected');
  return messages.join();
}

describe.each([
  ['Postgres', postgres, ['Postgres'], 'SELECT pg_terminate_backend(pg_backend_pid())'],
  ['MariaDB', newMariadb(), ['MySQL', 'MariaDB'], 'KILL CONNECTION_ID()'],
])("Pawl's messages on %s", (_, deployment, databases, endsConnection) => {
  if (!deployment.have()) return it.skip('needs the server');
  beforeAll(() => deployment.start(), 600_000);
  afterAll(() => deployment.stop());
  const cells = CELLS.filter(
    ({ database, isInBun, lacks }) =>
      databases.includes(database) && !isInBun && !lacks.support && !lacks.reconnection,
  );

  it.for(cells)('leave out the query that lost its connection: $library for $database', async (cell) => {
    const { client, db, pawl } = await setUp(deployment, cell.connect);
    const call = pawl.transaction('a', db, (tx) => client.run(tx, `/* - ${SECRET} */ ${endsConnection}`));
    const error = await call.catch((error) => error);
    expect(error.code).toBe('PAWL_TRANSACTION_ENDED');
    expect(error.message).toMatch(/rolled back \(.*(connection|closed)/is);
    expect(JSON.stringify(error)).not.toContain(SECRET);
  });

  it.for(cells)(
    'log the reason of a failed query without its parameters: $library for $database',
    async (cell) => {
      const { address, client, db, pawl } = await setUp(deployment, cell.connect);
      const admin = await (deployment === postgres ? pgPool : mysql2)(address);
      await admin.db
        .query('ALTER TABLE invoice ADD CONSTRAINT small_total CHECK (total < 100)')
        .finally(admin.close);
      const message = await loggedFailure(() => pawl.transaction('a', db, (tx) => client.write(tx, SECRET)));
      expect(message).toContain('small_total');
      expect(message).not.toContain(SECRET);
    },
  );

  if (deployment !== postgres) return;

  it.for(cells)('mention no rollback if the transaction could not begin: $library', async (cell) => {
    const database = await (await deployment.reserve())();
    const proxy = new TcpProxy(database.server.port);
    const client = await cell.connect(await database.address({ proxyPort: await proxy.listen() }));
    const pawl = await connect(memoryEngine());
    onTestFinished(() => Promise.all([pawl.close(), client.close(), database.stop()]));
    await proxy.close();
    const error = await pawl.transaction('a', client.db, () => {}).catch((error) => error);
    expect(error).toMatchObject({ code: 'PAWL_TRANSACTION_ENDED', retryable: true });
    expect(error.message).toContain('could not begin');
    expect(error.message).not.toMatch(/rolled back|idle/);
  });

  it('leave out the arguments of an invalid Prisma call', async () => {
    const { db } = await setUp(deployment, prisma);
    const message = await loggedFailure(() =>
      db.invoice.update({ where: { id: SECRET }, data: { total: 'x' } }),
    );
    expect(message).toContain('Argument `total`');
    expect(message).not.toContain(SECRET);
  });
});
