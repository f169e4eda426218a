/**
 * A fenced transaction as the guides write it, through an ORM and with `maxHoldMs`, next to that ORM's plain transaction on Postgres.
 * The locks are in memory, so that each transaction has a new token, but only the fence reaches the database.
 */
import type { Release } from '../../test/releases/release.ts';
import { havePostgres, PostgresServer } from '../../test/support/servers/postgres-server.ts';
import { portFor } from '../distance.ts';
import { ORMS, type Orm } from '../orms.ts';
import { perRelease, TODAY } from '../packages.ts';
import { postgresPool } from '../postgres-locks.ts';
import { connected, started, suite } from '../resources.ts';
import { isMainRun, pass } from '../settings.ts';
import { compare, compareTasks, repeat, SINGLE_TURN_MS, type Task } from '../turns.ts';

const INVOICES = 10_000;
const SCHEMA = `
CREATE TABLE invoice AS SELECT id, 0 AS total FROM generate_series(0, ${INVOICES - 1}) AS id;
ALTER TABLE invoice ADD PRIMARY KEY (id)`;
const OPTIONS = { maxHoldMs: 60_000 };

await suite(havePostgres(), async () => {
  const port = await portFor(await started(new PostgresServer()));
  const admin = postgresPool(port);
  // Each release gets its own database, or the previous one would run this one's stored procedures.
  const urlOf = (release: Release) =>
    `postgres://postgres@127.0.0.1:${port}/of_${release.name.toLowerCase()}`;
  const clients = await perRelease(async (release) => {
    const database = new URL(urlOf(release)).pathname.slice(1);
    await admin.query(`CREATE DATABASE ${database}`);
    await postgresPool(port, database).query(SCHEMA);
    return connected(release, (await release.load('pawl/engines/memory')).memoryEngine());
  });
  const fenced =
    ({ name }: Release, { db, update }: Orm): Task =>
    (id) =>
      clients[name].transaction(`invoice:${id}`, OPTIONS, db, (tx: unknown) => update(tx, id % INVOICES));

  for (const [name, open] of Object.entries(ORMS)) {
    const plain = open(urlOf(TODAY));
    await compareInTurns(`${name}: a fenced transaction with one update`, {
      ...(await perRelease((release) => fenced(release, open(urlOf(release))))),
      'plain transaction': (id) => plain.transaction((tx) => plain.update(tx, id % INVOICES)),
    });
  }

  if (!isMainRun) return;
  const [heard, unheard] = [ORMS.Kysely(urlOf(TODAY)), ORMS.Kysely(urlOf(TODAY))];
  // The fence's listeners stay on a connection once it has had a fenced transaction.
  await fenced(TODAY, heard)(0);
  const read = ({ db }: Orm) => db.selectFrom('invoice').selectAll().where('id', '<', 10).execute();
  await compareInTurns("Kysely: the application's own query for 10 rows", {
    "with the fence's listeners": () => read(heard),
    'without them': () => read(unheard),
  });
});

/** Unlike `compareTasks`, this warms up each contestant for the same time, because the ORM's code needs that as much as Pawl's. */
function compareInTurns(title: string, tasks: Record<string, Task>): Promise<void> {
  if (pass === 'cold') return compareTasks(title, tasks);
  const turns = Object.entries(tasks).map(([name, task]) => [
    name,
    (forMs: number) => repeat(task, 1, forMs),
  ]);
  const heading = pass === 'distant' ? `${title}, 1 ms away` : title;
  return compare(heading, Object.fromEntries(turns), { turnMs: SINGLE_TURN_MS, warmUpMs: 2000 });
}
