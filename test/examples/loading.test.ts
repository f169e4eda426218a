import { execFileSync, spawnSync } from 'node:child_process';
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished } from 'vitest';
import { ROOT } from '../releases/release.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { modulesIn } from './chunks.ts';

const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const ENTRY_POINTS = Object.keys(exports)
  .filter((path) => path !== './lab')
  .map((path) => `pawl${path.slice(1)}`);

let project: string;
let installed: string;
beforeAll(() => {
  // Inside the repository, so that all drivers can be found.
  project = mkdtempSync(join(ROOT, 'test', '.snippets-'));
  installed = join(project, 'node_modules/pawl');
  mkdirSync(installed, { recursive: true });
  execFileSync('tar', ['-xzf', inject('tarball'), '-C', installed, '--strip-components=1']);
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }');
});
afterAll(() => rmSync(project, { recursive: true, force: true }));

function run(program: string, ...flags: string[]) {
  const args = [...flags, '--no-warnings', '--input-type=module', '--eval', program];
  return JSON.parse(execFileSync(process.execPath, args, { cwd: project, encoding: 'utf8' }));
}

/** What a program loads: files of Pawl, the engines and fences in them, and other packages. */
function loadedBy(program: string) {
  const all: string[] = run(`const files = [];
const { fileURLToPath } = await import('node:url');
const load = (url, context, next) => (url.startsWith('file:') && files.push(fileURLToPath(url)), next(url, context));
(await import('node:module')).registerHooks({ load });
${program};
console.log(JSON.stringify(files));`);
  const files = all.filter((file) => file.startsWith(installed));
  const found = (texts: string[], pattern: RegExp) =>
    [...new Set(texts.flatMap((text) => pattern.exec(text)?.[1] ?? []))].sort();
  // `onceStore` reads and opens a connection string with the same code as the engines.
  const modules = files
    .flatMap(modulesIn)
    .filter((module) => !/\/(url|opener|optional-tls|quiet-close|(from-)?address)\.ts$/.test(module));
  return {
    files,
    engines: found(modules, /^src\/engines\/(\w+)\//),
    fences: found(modules, /^src\/fences\/(\w+)\//),
    packages: found(all, /.*node_modules\/(?!pawl\/)([^/]+)\/(?!.*node_modules)/),
  };
}

/** `lease.fence` must note its call before it returns, so it cannot wait for a file. */
const FENCES_OF_A_LEASE = ['mongodb', 'mysql', 'postgres', 'redis', 'sqlite'];

/** `every` rejects a wrong cron expression before it returns, so it cannot wait for a file either. */
const CRON_LIBRARY = 'croner';

const lockIn = (
  address: string,
  work = '',
) => `const pawl = await (await import('pawl')).connect('${address}');
await pawl.withLock('x', async (lease) => { ${work} });
await pawl.close()`;

describe('the packed package', () => {
  it('loads at most 30 files on import, and no engine or driver', () => {
    const { files, ...rest } = loadedBy(`await import('pawl')`);
    expect(files.length).toBeLessThanOrEqual(30);
    expect(rest).toEqual({ engines: [], fences: FENCES_OF_A_LEASE, packages: [CRON_LIBRARY] });
  });

  it('loads the engine of SQLite and the fence of a file when they are used', () => {
    expect(loadedBy(lockIn('locks.db', `await lease.writeFile('out', '')`))).toMatchObject({
      engines: ['sqlite'],
      fences: ['files', ...FENCES_OF_A_LEASE],
      packages: [CRON_LIBRARY],
    });
  });

  it.skipIf(!haveRedis())('loads only the engine and the driver of Redis for its address', async () => {
    const redis = new RedisServer();
    await redis.start();
    onTestFinished(() => redis.stop());
    const { engines, packages } = loadedBy(lockIn(`redis://127.0.0.1:${redis.port}`));
    expect(engines).toEqual(['redis']);
    expect(packages.filter((name) => /^(ioredis|redis|pg|mysql2|mongodb|@grpc|ws)$/.test(name))).toEqual([
      'ioredis',
    ]);
  });

  it.each(ENTRY_POINTS)('loads %s by itself, without a driver or the engine of another store', (entry) => {
    const { engines, packages } = loadedBy(`await import('${entry}')`);
    const own = entry.startsWith('pawl/testing') ? 'memory' : entry.replace('pawl/engines/', '');
    const allowed = own === 'redlock' ? [own, 'redis'] : [own];
    expect(engines.filter((engine) => !allowed.includes(engine))).toEqual([]);
    expect(packages.filter((name) => name !== CRON_LIBRARY)).toEqual([]);
  });

  it('has each module once, so all entry points share one copy of each class', () => {
    const modules = globSync(join(installed, 'dist/**/*.js')).flatMap(modulesIn);
    expect(modules).toContain('src/leases/lease.ts');
    expect(modules.filter((each, index) => modules.indexOf(each) !== index)).toEqual([]);
  });

  it.each([
    ['import', 'await import', []],
    ['require', 'require', []],
    ['require of CommonJS', 'require', ['--no-experimental-require-module']],
  ])(
    'has the same exports as the sources through %s, with the same function names and identities',
    async (_, load, flags) => {
      /** Each export, with the name of its function, and the first export that is the same object. */
      const list = (entries) => {
        const all = entries.flatMap((entry) => Object.entries(entry).sort(([a], [b]) => (a < b ? -1 : 1)));
        return all.map(
          ([key, value]) => `${key} ${value?.name} ${all.findIndex(([, each]) => each === value)}`,
        );
      };
      const program = `const require = (await import('node:module')).createRequire(process.cwd() + '/');
console.log(JSON.stringify((${list})([${ENTRY_POINTS.map((entry) => `${load}('${entry}')`)}])))`;
      const sources = await Promise.all(ENTRY_POINTS.map((entry) => import(entry)));
      expect(run(program, ...flags)).toEqual(list(sources));
    },
  );

  it('names its functions in a stack trace', () => {
    const program = `const pawl = await (await import('pawl')).connect('locks.db');
await pawl.withLock('x', { ttlMs: -1 }, () => {}).catch((error) => console.log(JSON.stringify(error.stack)));
await pawl.close();`;
    expect(run(program)).toMatch(/at Pawl\.withLock .*pawl\/dist\/chunks\/client\.js/);
  });

  it('shares its class types between ESM and CommonJS, and has a type-only default export in ESM', () => {
    const files = {
      'required.cts': `import pawl = require('pawl');\nexport declare const lease: pawl.Lease;`,
      'imported.mts': `import { connect, type Lease } from 'pawl';
import { lease } from './required.cjs';
import pawl from 'pawl';
import type Types from 'pawl';
import * as all from 'pawl';
import { installGuard, type PostgresGuardOptions } from 'pawl/fences/postgres';
import type { MysqlGuardOptions } from 'pawl/fences/mysql';
import type { SqliteGuardOptions } from 'pawl/fences/sqlite';
// @ts-expect-error
pawl.connect;
// @ts-expect-error
all.default;
export const named: Types.Lease & pawl.Lease = lease;
export declare const connecting: typeof Types.connect;
declare const guard: PostgresGuardOptions | MysqlGuardOptions | SqliteGuardOptions;
export const resource: string | undefined = guard.resource;
await installGuard(null!, { table: 'a', mode: 'audit', resource: ['a', 'b'] });
export const same: Lease = lease;
export const bound = [connect.bind(null, 'x'), all.createPawl.bind(null, 'x')];
declare const client: all.Pawl;
export const methods = [client.oncePer.bind(client), client.every.bind(client)];
export const locked = <T,>(work: () => Promise<T>) => client.withLock('x', work);
export const inferred = await (await connect('x')).acquire('x');`,
    };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text);
    const options =
      '--ignoreConfig --module nodenext --strict --skipLibCheck --declaration --outDir compiled';
    const args = [...options.split(' '), ...Object.keys(files)];
    const { status, stdout } = spawnSync(join(ROOT, 'node_modules/.bin/tsc'), args, {
      cwd: project,
      encoding: 'utf8',
    });
    expect({ status, stdout }).toEqual({ status: 0, stdout: '' });
  });
});
