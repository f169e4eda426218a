/** How long the cleanup of `once` takes on the SQL servers, where it works in batches and so depends on the network's latency. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { createPool } from 'mysql2/promise';
import pg from 'pg';
import { MYSQL_SERVERS } from '../../test/engines/mysql/mysql-fixture.ts';
import { havePostgres, PostgresServer } from '../../test/support/servers/postgres-server.ts';
import { perRelease, TODAY } from '../packages.ts';
import { resources, started, suite } from '../resources.ts';
import { isChosen, scaled } from '../settings.ts';
import { median } from '../statistics.ts';
import { printTable } from '../table.ts';

const RECORDS = scaled(100_000);
const ROUND_TRIP_MS = 2;
/** The default sizes of the redo log. The tests' small ones would make a bulk delete wait for checkpoints. */
const REDO_LOG = { MySQL: '--innodb-redo-log-capacity=100M', MariaDB: '--innodb-log-file-size=96M' };

/** Starts a proxy that delays the traffic to and from a local port, and returns the proxy's port. */
async function withLatency(port: number): Promise<number> {
  const proxy = createServer((near) => {
    const far = connect(port, '127.0.0.1');
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      from.setNoDelay().on('error', () => {});
      from.on('data', (data) => setTimeout(() => to.write(data), ROUND_TRIP_MS / 2));
      from.on('close', () => to.destroy());
    }
  });
  await once(resources.use(proxy).listen(0, '127.0.0.1'), 'listening');
  return (proxy.address() as AddressInfo).port;
}

function printTimes(title: string, timesMs: Record<string, number>): void {
  printTable(`${title}, at a round trip of ${ROUND_TRIP_MS} ms`, [
    ['', 'ms', `speed, ${TODAY.name} ÷ this`],
    ...Object.entries(timesMs).map(([name, ms]) => [name, ms, ms / timesMs[TODAY.name]]),
  ]);
}

/** Measures what `pawl fence clean` calls, on a backlog and on the table of a nightly cleanup that keeps 30 days. */
async function measurePostgres(timeout: string): Promise<void> {
  const server = await started(new PostgresServer([`statement_timeout = '${timeout}'`]));
  const port = await withLatency(server.port);
  const pool = resources.adopt(new pg.Pool({ host: '127.0.0.1', port, user: 'postgres' }), (each) =>
    each.end(),
  );
  for (const old of [RECORDS, Math.ceil(RECORDS / 30)]) {
    const timesMs = await perRelease(async (release) => {
      const store = (await release.load('pawl/fences/once')).postgresOnceStore(pool, { table: 'records' });
      await store.deleteExpired();
      const runsMs: number[] = [];
      for (let run = 0; run < 5; run += 1) {
        // Hashed keys are the slow case, because their order in the index differs from that of the rows.
        await pool.query(`INSERT INTO records (key, run, runs, done, value)
          SELECT md5(n::text), CASE WHEN n <= ${old} THEN '@1' ELSE '@${Date.now()}' END, 1, 1, '1' FROM generate_series(1, ${RECORDS}) n`);
        await pool.query('VACUUM ANALYZE records');
        const startMs = performance.now();
        await store.deleteOlderThan(3_600_000);
        runsMs.push(performance.now() - startMs);
        await pool.query("DELETE FROM records WHERE key <> ''");
        await pool.query('VACUUM FULL records');
      }
      return median(runsMs);
    });
    printTimes(
      `Postgres, statement_timeout = ${timeout}: deleting ${old} old records of ${RECORDS}`,
      timesMs,
    );
  }
}

await suite(MYSQL_SERVERS.length > 0 || havePostgres(), async () => {
  if (isChosen('Postgres') && havePostgres())
    for (const timeout of ['0', '30s']) await measurePostgres(timeout);
  const rows = Array.from({ length: RECORDS }, (_, i) => [`order-${i}`, '@1', 1, '1', 1]);
  for (const { kind, Server } of MYSQL_SERVERS.filter((each) => isChosen(each.kind))) {
    const port = await withLatency((await started(new Server([REDO_LOG[kind]]))).port);
    const pool = resources.adopt(createPool(`mysql://root@127.0.0.1:${port}/test`), (each) => each.end());
    const timesMs = await perRelease(async (release) => {
      const table = `once_${release.name.toLowerCase()}`;
      const store = (await release.load('pawl/fences/once')).mysqlOnceStore(pool, { table });
      // The first call creates the table.
      await store.deleteExpired();
      await pool.query(`INSERT INTO ${table} (id, run, done, value, until_ms) VALUES ?`, [rows]);
      const startMs = performance.now();
      await store.deleteExpired();
      return performance.now() - startMs;
    });
    printTimes(`${kind}: deleting ${RECORDS} expired records`, timesMs);
  }
});
