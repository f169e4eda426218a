import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { fenceConformance } from 'pawl/testing';
import { describe, it } from 'vitest';
import { PostgresDatabase } from '../engines/postgres-database.ts';
import { havePostgres } from '../engines/postgres-server.ts';
import { CELLS } from './cells.ts';

const pathOf = (name: string) => fileURLToPath(new URL(name, import.meta.url));
// The package `bun` needs an install script. npm has already chosen the builds for this machine.
const [build] = readdirSync(pathOf('node_modules/@oven')).toSorted();
const BUN = pathOf(`node_modules/@oven/${build}/bin/bun`);

for (const { library, database, lacks } of CELLS.filter(({ isInBun }) => isInBun)) {
  let created: Promise<PostgresDatabase> | undefined;
  const create = async () => {
    const place = new PostgresDatabase();
    return place.create().then(() => place);
  };
  const run = async (test: string) => {
    if (database === 'Postgres') created ??= create();
    const given = JSON.stringify({ library, database, test, place: await created });
    const env = { ...process.env, DO_NOT_TRACK: '1' };
    await promisify(execFile)(BUN, ['--no-install', '--conditions=pawl-source', pathOf('in-bun.ts'), given], {
      env,
    });
  };
  fenceConformance({
    name: `${library} on ${database}`,
    lacks,
    describe: describe.skipIf(database === 'Postgres' && !havePostgres()).concurrent,
    it: (name) => it(name, { concurrent: false }, () => run(name)),
    start: () => Promise.reject(new Error('Bun runs the tests.')),
  });
}
