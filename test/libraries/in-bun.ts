import { fenceConformance } from 'pawl/testing';
import { CELLS } from './cells.ts';
import { postgresSubjects } from './databases/postgres-subjects.ts';
import { openRedis } from './databases/redis-subject.ts';
import { sqlite } from './databases/sqlite.ts';

/* Bun runs this program for one test of one cell. It exits with 1 if the test fails. */

const { library, database, test, place } = JSON.parse(process.argv[2]);
const { lacks, connect } = CELLS.find((cell) => cell.library === library && cell.database === database);
const subject = await {
  Postgres: () => postgresSubjects(place)(),
  Redis: () => openRedis('single', place.port, place.port),
  SQLite: async () => (await sqlite.reserve())(),
}[database]();
const tests = new Map();
fenceConformance({
  name: library,
  lacks,
  describe: (_name, body) => body(),
  it: (name, body) => tests.set(name, body),
  start: async () => ({ ...subject, connect: async (route) => connect(await subject.address(route)) }),
});
await tests.get(test)();
process.exit(0);
