import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { havePostgres, PostgresServer } from './engines/postgres-server.ts';
import { followReadme } from './newcomer.ts';

/*
 * These tests use the packages as users get them. The packages are built, packed, and installed in an empty folder. No other test
 * file may build them, because two builds at the same time delete each other's files.
 */

const root = fileURLToPath(new URL('../', import.meta.url));
const tsc = join(root, 'node_modules/.bin/tsc');
let folder: string;

const run = (command: string, args: readonly string[], env: NodeJS.ProcessEnv = process.env) =>
  execFileSync(command, args, { cwd: folder, encoding: 'utf8', env });

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'pawl-package-'));
  execFileSync('npm', ['pack', '--silent', '--workspaces', '--pack-destination', folder], { cwd: root });
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  const packed = readdirSync(folder).filter((name) => name.endsWith('.tgz'));
  run('npm', ['install', '--prefer-offline', ...packed.map((name) => `./${name}`)]);
  writeFileSync(
    join(folder, 'use.ts'),
    `import { connect, isPawlError, type Lease } from 'pawl';
import { memoryEngine } from 'pawl/engines/memory';
import { sqliteEngine } from 'pawl/engines/sqlite';
import { Fence } from 'pawl/fences';
import { updateIfUnchanged } from 'pawl/fences/conditional';
import { dynamodbFence } from 'pawl/fences/dynamodb';
import { fileFence } from 'pawl/fences/files';
import { expressFence, fastifyFence, fencedFetch, honoFence, nodeFence } from 'pawl/fences/http';
import { once } from 'pawl/fences/once';
import { redisFence } from 'pawl/fences/redis';
import { s3Fence } from 'pawl/fences/s3';
import { signSequencer } from 'pawl/fences/sequencer';
import { sqliteFence } from 'pawl/fences/sqlite';
import { ManualLock, SimulatedClock, engineConformance } from 'pawl/testing';
import { verify } from 'pawl-lab';

const engine = memoryEngine();
const pawl = await connect(engine);
const lease: Lease = await pawl.acquire('x');
new Fence('x').raise(lease);
await lease.release();
await pawl.close();
console.log(typeof sqliteEngine, typeof sqliteFence, typeof SimulatedClock, typeof engineConformance, verify().length);
console.log(isPawlError(new Error()), new ManualLock(1000).acquire('A', 0));
for (const fence of [updateIfUnchanged, dynamodbFence, fileFence, once, redisFence, s3Fence, signSequencer]) if (typeof fence !== 'function') throw fence;
for (const fence of [expressFence, fastifyFence, fencedFetch, honoFence, nodeFence]) if (typeof fence !== 'function') throw fence;
`,
  );
}, 300_000);
afterAll(() => {
  rmSync(folder, { recursive: true, force: true });
  // Delete the built files. In this project, the packages are used from their sources, so built files would soon be out of date.
  for (const name of ['pawl', 'lab'])
    rmSync(join(root, 'packages', name, 'dist'), { recursive: true, force: true });
});

describe('the package pawl', () => {
  // Use the types of Node from this project.
  const types = ['--types', 'node', '--typeRoots', join(root, 'node_modules/@types')];
  const common = [...types, '--target', 'es2024', '--lib', 'es2024,esnext.disposable', '--ignoreConfig'];

  it.each([
    ['node16', 'node16'],
    ['nodenext', 'nodenext'],
    ['esnext', 'bundler'],
  ])(
    'compiles for a user with module %s and resolution %s, and checks its own types',
    (module, resolution) => {
      const options = ['--module', module, '--moduleResolution', resolution, ...common];
      run(tsc, [...options, '--strict', '--noEmit', 'use.ts']);
    },
  );

  it('runs by import and by require, and both give the same classes', () => {
    run(tsc, ['--module', 'nodenext', ...common, '--skipLibCheck', 'use.ts']);
    expect(run(process.execPath, ['use.js'])).toBe('function function function function 21\nfalse 1n\n');
    writeFileSync(
      join(folder, 'both.cjs'),
      `const { LeaseLostError } = require('pawl');
import('pawl').then((pawl) => console.log(pawl.LeaseLostError === LeaseLostError));`,
    );
    expect(run(process.execPath, ['both.cjs'])).toBe('true\n');
  });

  it('serves its dashboard', () => {
    const program = `import { memoryEngine } from 'pawl/engines/memory';
import { serve } from 'pawl/server';
const server = await serve({ engine: memoryEngine(), port: 0 });
for (const path of ['/', '/dashboard/page.js', '/dashboard/uplot.js'])
  console.log((await fetch(server.url + path)).status);
process.exit();`;
    writeFileSync(join(folder, 'dashboard.mjs'), program);
    expect(run(process.execPath, ['dashboard.mjs'])).toBe('200\n200\n200\n');
  });

  it('has all files of the dashboard', () => {
    const filesOf = (pawl: string) => readdirSync(join(pawl, 'dashboard'), { recursive: true }).sort();
    const sources = filesOf(root).filter((file) => file !== 'tsconfig.json');
    expect(filesOf(join(folder, 'node_modules/pawl'))).toEqual(sources);
  });

  it('has the command', () => {
    expect(run('npx', ['pawl', 'version'])).toBe('0.1.0\n');
  });

  it('has every file that it exports', () => {
    const installed = join(folder, 'node_modules/pawl');
    const { exports } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8'));
    const files = Object.values<Record<string, string>>(exports).flatMap((each) => [
      each.types ?? '',
      each.default ?? '',
    ]);
    expect(files.length).toBeGreaterThan(20);
    expect(files.filter((file) => !existsSync(join(installed, file)))).toEqual([]);
  });

  it('has no lab and no torture', () => {
    const files = readdirSync(join(folder, 'node_modules/pawl'), { recursive: true, encoding: 'utf8' });
    expect(files.length).toBeGreaterThan(300);
    expect(files.filter((path) => /(^|\/)(lab|torture|blocks)\b/.test(path))).toEqual([]);
    const main = readFileSync(join(folder, 'node_modules/pawl/dist/cli/main.js'), 'utf8');
    expect(main).not.toMatch(/torture|\blab\b/);
  });
});

/** Installs Node 22 in a folder. @returns the path of the program */
function installNode22(prefix: string): string {
  const name = `node-${process.platform}-${process.arch}`;
  run('npm', ['install', '--prefix', prefix, `${name}@22`]);
  return join(prefix, 'node_modules', name, 'bin/node');
}

describe('the README, followed in an empty project', () => {
  it.skipIf(!havePostgres()).each([22, 24])(
    'gives a lock, and a safe write, with Node %i',
    async (version) => {
      const postgres = new PostgresServer();
      const project = mkdtempSync(join(tmpdir(), 'pawl-newcomer-'));
      onTestFinished(async () => {
        await postgres.stop();
        rmSync(project, { recursive: true, force: true });
      });
      await postgres.start();
      const node = version === 22 ? installNode22(join(folder, 'node-22')) : process.execPath;
      expect(run(node, ['--version'])).toContain(`v${version}.`);
      const said = followReadme({ project, packages: folder, postgres, node });
      expect(said).toEqual(['I have the lock, with token 1\n', 'The total is 100, written with token 1\n']);
    },
    300_000,
  );

  it('has its pages in the package, and every link in them leads somewhere', () => {
    const installed = join(folder, 'node_modules/pawl');
    const files = readdirSync(installed, { recursive: true, encoding: 'utf8' });
    const pages = files.filter((path) => path.endsWith('.md'));
    expect(pages).toContain('README.md');
    expect(pages.length).toBeGreaterThan(15);
    const links = pages.flatMap((page) =>
      [...readFileSync(join(installed, page), 'utf8').matchAll(/\]\((?!https?:|#)([^)#]+)[^)]*\)/g)].map(
        ([, target = '']) => join(page, '..', target),
      ),
    );
    expect(links).toContain('docs/recipes.md');
    expect(links.filter((target) => !existsSync(join(installed, target)))).toEqual([]);
  });
});

describe('a bundle by esbuild', () => {
  const program = `import { connect } from 'pawl';
import { sqliteEngine } from 'pawl/engines/sqlite';
import { serve } from 'pawl/server';

async function main() {
  const engine = await sqliteEngine({ path: 'locks.db' });
  const server = await serve({ engine, port: 0 });
  const said = [];
  for (const where of [server.url, 'locks.db']) {
    const pawl = await connect(where);
    said.push(await pawl.withLock('x', ({ token }) => typeof token));
    await pawl.close();
  }
  said.push((await fetch(server.url)).status);
  said.push(await connect('postgres://127.0.0.1/x').catch((error) => error.message));
  await server.close();
  await engine.close();
  console.log(JSON.stringify(said));
}
main();`;

  it.each(['esm', 'cjs'] as const)('works as %s, without the drivers and the dashboard', async (format) => {
    const { build } = await import('esbuild');
    const file = format === 'esm' ? 'bundle.mjs' : 'bundle.cjs';
    writeFileSync(join(folder, 'main.js'), program);
    const settings = { bundle: true, platform: 'node', format, outfile: join(folder, file) } as const;
    await build({ ...settings, entryPoints: [join(folder, 'main.js')], logLevel: 'error' });
    const [served, local, status, missing] = JSON.parse(run(process.execPath, [file]));
    expect([served, local, status]).toEqual(['bigint', 'bigint', 404]);
    expect(missing).toContain('npm install pg');
  });
});

describe('the package pawl-lab', () => {
  it('has the command, and every claim holds', () => {
    expect(run('npx', ['pawl-lab', '--verify'])).toMatch(/21 of 21/);
  });

  it('has the page, with the modules that it runs', () => {
    expect(run('npx', ['pawl-lab', 'page', '--out', 'lab.html'])).toBe('lab.html\n');
    const page = readFileSync(join(folder, 'lab.html'), 'utf8');
    expect(page).toContain("import 'pawl-lab/page/main.js'");
    expect(page).toContain('pawl/dist/testing/manual-lock.js');
    expect(page).not.toContain(folder);
  });

  it('skips by name every target that needs a package that is not installed', () => {
    const needed = {
      postgres: 'pg',
      'advisory-locks': 'pg',
      redis: 'ioredis',
      'set-nx-px': 'ioredis',
      'redis-semaphore': 'redis-semaphore',
      verrou: '@verrou/core',
      redlock: 'redlock',
      etcd: '@grpc/grpc-js',
      etcd3: 'etcd3',
      'zookeeper-recipe': 'node-zookeeper-client',
    };
    const targets = Object.keys(needed).join(',');
    // This PATH has no database servers.
    const args = ['node_modules/pawl-lab/bin/pawl-lab.js', 'torture', '--target', targets];
    const json = runFailing([...args, '--json'], { ...process.env, PATH: folder });
    const { unmeasured } = JSON.parse(json);
    const why = Object.fromEntries(
      unmeasured.map((each: { target: string; why: string }) => [each.target, each.why]),
    );
    for (const [target, name] of Object.entries(needed)) {
      expect(why[target]).toContain(`npm package ${name} is not installed beside pawl`);
    }
  });

  /**
   * Runs a command that must end with exit code 69. This code means that it could not test a target that the user asked for.
   *
   * @returns the output of the command
   */
  function runFailing(args: readonly string[], env: NodeJS.ProcessEnv): string {
    try {
      run(process.execPath, args, env);
    } catch (error) {
      const { status, stdout } = error as { status: number; stdout: string };
      if (status === 69) return stdout;
      throw error;
    }
    throw new Error('The command did not fail.');
  }
});
