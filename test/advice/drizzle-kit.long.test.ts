import { execFile } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { once, postgresOnceStore, sqliteOnceStore } from '../../src/once/index.ts';
import { Bench } from '../cli/cli.ts';
import { emptyPostgres, emptySqlite } from '../fences/guarded-databases.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { installedOnce } from '../support/servers/installed-once.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';

const INSTALL =
  'npm install --prefix . --ignore-scripts --no-audit --no-fund pg@8.23.1 @libsql/client@0.18.0 "$@"';
const [TABLES, SCHEMAS] = CHECKOUT.read('docs/reference/libraries.md').match(/(tables|schema)Filter: [^`]+/g);
const bench = new Bench();

const DATABASES = [
  {
    dialect: 'postgresql',
    core: 'pg',
    empty: emptyPostgres,
    storeOf: postgresOnceStore,
    filters: [TABLES, SCHEMAS],
    listTables:
      "SELECT schemaname || '.' || tablename AS name FROM pg_tables WHERE schemaname ~ 'pawl' ORDER BY 1",
  },
  {
    dialect: 'sqlite',
    core: 'sqlite',
    empty: emptySqlite,
    storeOf: sqliteOnceStore,
    filters: [TABLES],
    listTables: "SELECT name FROM sqlite_master WHERE name LIKE 'pawl%' ORDER BY 1",
  },
];

describe.skipIf(!havePostgres()).each([
  ['0.31.11', '0.45.4'],
  ['1.0.0-rc.6', '1.0.0-rc.6'],
])('drizzle-kit %s', { timeout: 300_000 }, (kit, orm) => {
  it.each(DATABASES)(
    "push keeps Pawl's tables on $dialect (docs/reference/libraries.md)",
    async ({ dialect, core, empty, storeOf, filters, listTables }) => {
      const packages = installedOnce(
        `drizzle-kit-${kit}`,
        INSTALL,
        `drizzle-kit@${kit}`,
        `drizzle-orm@${orm}`,
      );
      const { db, run, address } = await empty();
      await run(db, 'CREATE TABLE invoice (id integer)');
      await using pawl = await connect(core === 'pg' ? address : bench.db);
      await pawl.transaction('a', db, () => {});
      const pay = (charge) => once(storeOf(db), 'order-7', () => charge, { onCrash: 'refuse' });
      await pay('first');
      const before = await run(db, listTables);

      symlinkSync(join(packages, 'node_modules'), bench.path('node_modules'));
      writeFileSync(
        bench.path('schema.ts'),
        `import { integer, ${core}Table } from 'drizzle-orm/${core}-core';
        export const invoice = ${core}Table('invoice', { id: integer(), total: integer() });`,
      );
      writeFileSync(
        bench.path('drizzle.config.ts'),
        `export default { dialect: '${dialect}', schema: 'schema.ts', dbCredentials: { url: '${address}' }, ${filters} };`,
      );
      await promisify(execFile)('node_modules/.bin/drizzle-kit', ['push', '--force'], { cwd: bench.folder });

      expect(await run(db, 'SELECT total FROM invoice')).toEqual([]);
      expect(await run(db, listTables)).toEqual(before);
      expect(await pay('second')).toBe('first');
    },
  );
});
