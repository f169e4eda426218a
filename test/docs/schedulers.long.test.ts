import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { installedOnce } from '../support/servers/installed-once.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { documentedPrograms } from '../support/servers/server-tools.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const EVERY_MS = 2000;
const NEST = 'reflect-metadata@0.2.2 rxjs@7.8.2 @types/node@26.6.13';
const PACKAGES = {
  'nest-11': `@nestjs/common@11.2.14 @nestjs/core@11.2.14 @nestjs/schedule@6.1.3 ${NEST}`,
  'nest-12': `@nestjs/common@12.9.0 @nestjs/core@12.9.0 @nestjs/schedule@12.0.5 ${NEST}`,
  schedulers:
    'cron@5.0.1 croner@11.2.3 node-schedule@2.1.2 bullmq@6.9.14 ioredis@6.2.0 @types/node-schedule@2.1.8 @types/node@26.6.13',
};
const SKEWED_CLOCK = `const [Real, skewMs] = [Date, Number(process.env.SKEW_MS)];
globalThis.Date = new Proxy(Real, {
  construct: (_, args, target) => Reflect.construct(Real, args.length > 0 ? args : [Date.now()], target),
  get: (_, key) => (key === 'now' ? () => Real.now() + skewMs : Real[key]),
});`;

let folder: string;

// The package is built in a copy, because the package's own test builds it in the checkout.
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'pawl-schedulers-'));
  const cwd = join(folder, 'node_modules/pawl');
  for (const path of ['src', 'scripts', 'package.json', 'tsconfig.json', 'tsconfig.build.json'])
    cpSync(join(root, path), join(cwd, path), { recursive: true });
  symlinkSync(join(root, 'node_modules'), join(cwd, 'node_modules'));
  execFileSync('npm', ['run', 'prepare'], { cwd });
  writeFileSync(join(folder, 'skewed-clock.cjs'), SKEWED_CLOCK);
}, 300_000);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** A user's project that has Pawl and these packages. */
function project(packages: keyof typeof PACKAGES, type: 'commonjs' | 'module'): string {
  const install = 'echo {} > package.json; npm install --ignore-scripts --no-audit --no-fund $1';
  const installed = installedOnce(PACKAGES[packages].replaceAll(/\W/g, '-'), install, PACKAGES[packages]);
  const cwd = mkdtempSync(join(folder, 'project-'));
  symlinkSync(join(installed, 'node_modules'), join(cwd, 'node_modules'));
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ type }));
  return cwd;
}

/** Checks the types of a program, and compiles it to `main.js`. */
function compile(cwd: string, program: string): void {
  const decorators = { experimentalDecorators: true, emitDecoratorMetadata: true };
  const compilerOptions = {
    ...decorators,
    module: 'nodenext',
    target: 'es2023',
    strict: true,
    skipLibCheck: true,
    types: ['node'],
  };
  writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
  writeFileSync(join(cwd, 'main.ts'), program);
  execFileSync(join(root, 'node_modules/.bin/tsc'), ['-p', '.'], { cwd, stdio: 'inherit' });
}

/** Runs `main.js` to its end. @returns its output */
const runMain = (cwd: string) =>
  execFileSync(process.execPath, ['main.js'], { cwd, encoding: 'utf8', timeout: 120_000 });

/** The example for this package, or for `every` itself, with a schedule of two seconds. */
function example(name: string): string {
  const program =
    ['reference/schedulers', 'tasks/jobs']
      .flatMap(documentedPrograms)
      .find((text) => text.includes(name === 'every' ? "pawl.every('report'" : `from '${name}'`)) ?? '';
  expect(program).toContain('0 3 * * *');
  return program.replace('0 3 * * *', '*/2 * * * * *').replace('86_400_000', String(EVERY_MS));
}

/** Runs `main.js` on three instances, whose clocks differ by half a second. Each of `count` ticks must run once. */
async function expectEachTickOnce(cwd: string, count: number): Promise<ChildProcess[]> {
  let [said, errors] = ['', ''];
  const replicas = [0, 250, 500].map((skewMs) => {
    const env = { ...process.env, SKEW_MS: String(skewMs), PAWL_DB: join(cwd, 'locks.db'), NO_COLOR: '1' };
    const replica = spawn(process.execPath, ['-r', join(folder, 'skewed-clock.cjs'), 'main.js'], {
      cwd,
      env,
    });
    replica.stdout.on('data', (text) => (said += text));
    // The package cron warns if a replica starts just before a tick, or the machine is busy.
    replica.stderr.on('data', (text) => (errors += String(text).replaceAll(/^\[Cron\] Missed .*\n/gm, '')));
    onTestFinished(() => void replica.kill('SIGKILL'));
    return replica;
  });
  const ticks = () =>
    [...said.matchAll(/^report \d+n (\d+)\n/gm)].map(([, atMs]) => Math.floor(Number(atMs) / EVERY_MS));
  await vi.waitUntil(() => errors !== '' || ticks().length >= count, {
    timeout: count * EVERY_MS + 60_000,
    interval: 200,
  });
  expect(errors).toBe('');
  const ran = ticks();
  expect(ran).toEqual(ran.map((_, i) => ran[0] + i));
  return replicas;
}

describe('the schedulers of the docs', { timeout: 600_000 }, () => {
  it('J1: three Nest instances run each of 30 ticks of a @Cron once, and exit on SIGTERM', async () => {
    const cwd = project('nest-12', 'module');
    compile(cwd, example('@nestjs/schedule'));
    const replicas = await expectEachTickOnce(cwd, 30);
    await Promise.all(replicas.map((replica) => replica.kill('SIGTERM') && once(replica, 'exit')));
  });

  it('J1: a CommonJS Nest project runs each tick once, with @OncePer above @Cron', async () => {
    const cwd = project('nest-11', 'commonjs');
    const program = example('@nestjs/schedule');
    const swapped = program.replace(/( {2}@Cron.*\n)( {2}@OncePer.*\n)/, '$2$1');
    expect(swapped).not.toBe(program);
    compile(cwd, swapped);
    await expectEachTickOnce(cwd, 4);
  });

  it('J3: three Nest instances run each tick of @Every once (docs/deploy/nest.md)', async () => {
    const cwd = project('nest-12', 'module');
    compile(
      cwd,
      documentedPrograms('deploy/nest')
        .find((text) => text.includes('@Every'))
        .replace('0 * * * *', '*/2 * * * * *'),
    );
    await expectEachTickOnce(cwd, 4);
  });

  it.each(['cron', 'every', 'node-schedule'])(
    'J1: %s runs each tick once (docs/reference/schedulers.md, docs/tasks/jobs.md)',
    async (name) => {
      const cwd = project('schedulers', 'module');
      compile(cwd, example(name));
      await expectEachTickOnce(cwd, 4);
    },
  );
});

it.each([
  ['nest-11', ['--no-experimental-require-module']],
  ['nest-12', []],
] as const)(
  'PawlModule gives each CommonJS application of %s its client, and closes it',
  { timeout: 600_000 },
  (packages, flags) => {
    const cwd = project(packages, 'commonjs');
    compile(
      cwd,
      `import assert from 'node:assert/strict';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { type Lease, Pawl } from 'pawl';
import { OncePer, PawlModule } from 'pawl/nest';

@Injectable()
class Jobs {
  constructor(readonly pawl: Pawl) {}
  @OncePer('works', { everyMs: 3_600_000 })
  async works(lease?: Lease) {
    return (await this.pawl.inspect('works')).holders[0].token === lease?.token;
  }
  @OncePer('fails', { everyMs: 3_600_000, recordError: false })
  async fails() {
    throw new Error('mine');
  }
}
@Module({ providers: [Jobs] })
class Feature {}

class Forgetful {
  @OncePer('forgetful', { everyMs: 1000 })
  run() {}
}
@Module({ providers: [Forgetful] })
class WithoutPawl {}

function start(path: string) {
  @Module({ providers: [{ provide: 'PATH', useValue: path }], exports: ['PATH'] })
  class Config {}
  const pawl = PawlModule.forRootAsync({ imports: [Config], inject: ['PATH'], useFactory: async (where: string) => ({ where }) });
  @Module({ imports: [Feature, pawl] })
  class App {}
  return NestFactory.createApplicationContext(App, { logger: false, abortOnError: false });
}

async function main() {
  const apps = [await start('./one.db'), await start('./one.db'), await start('./other.db')];
  const jobs = apps.map((app) => app.get(Jobs));
  assert.deepEqual([await jobs[0].works(), await jobs[1].works(), await jobs[2].works()], [true, undefined, true]);
  await assert.rejects(jobs[0].fails(), /mine/);
  const { lastRun } = (await jobs[1].pawl.inspect('fails')).job!;
  assert.deepEqual([lastRun?.outcome, lastRun?.error], ['failed', undefined]);
  await assert.rejects(new Jobs(jobs[0].pawl).works(), /Nest did not construct/);
  await assert.rejects(NestFactory.createApplicationContext(WithoutPawl, { logger: false, abortOnError: false }), /import PawlModule/);
  await assert.rejects(start('postgress://typo'), { code: 'PAWL_INVALID_ARGUMENT' });
  assert.throws(() => OncePer('job', { everyMs: 0 }), /everyMs must be/);
  await jobs[0].pawl.acquire('held');
  await apps[0].close();
  assert.deepEqual((await jobs[1].pawl.inspect('held')).holders, []);
  await assert.rejects(jobs[0].works(), { code: 'PAWL_CLOSED' });
  for (const app of apps.slice(1)) await app.close();
  console.log('ok');
}
main();
`,
    );
    expect(
      execFileSync(process.execPath, [...flags, 'main.js'], { cwd, encoding: 'utf8', timeout: 120_000 }),
    ).toBe('ok\n');
  },
);

it.each(['nest-11', 'nest-12'] as const)(
  'PawlModule on %s drains a job on SIGTERM, and logs through the documented log options (docs/deploy/nest.md)',
  { timeout: 600_000 },
  (packages) => {
    const page = readFileSync(join(root, 'docs/deploy/service.md'), 'utf8');
    const [toConsole, toNest] = [/^\| `console` \| `(.*)` \|$/m, /^\| Nest.* \| `(.*)` \|$/m].map(
      (row) => row.exec(page)[1],
    );
    const cwd = project(packages, 'module');
    compile(
      cwd,
      `import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable, Logger, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Cron, ScheduleModule } from '@nestjs/schedule';
import { createPawl, type Lease, Pawl } from 'pawl';
import { OncePer, PawlModule } from 'pawl/nest';

@Injectable()
class Jobs {
  constructor(readonly pawl: Pawl) {}
  @Cron('* * * * * *')
  @OncePer('job', { everyMs: 1000 })
  async run(lease: Lease) {
    await this.pawl.withLock('hangs', { maxHoldMs: 10 }, () => new Promise(() => {})).catch(() => {});
    process.kill(process.pid, 'SIGTERM');
    await once(lease.finishRequested, 'abort');
    // The next tick is due meanwhile.
    await sleep(1500);
    await this.pawl.withLock('nested', () => console.log('the job ends', lease.state));
  }
  onApplicationShutdown() {
    console.log('the pool closes');
  }
}

const plain = createPawl('./locks.db', { log: ${toConsole} });
await plain.withLock('plain', { maxHoldMs: 10 }, () => sleep(1000)).catch(() => {});
await plain.close();

const logger = new Logger('Pawl');
const locks = PawlModule.forRoot({ where: './locks.db', drainMs: 60_000, log: ${toNest} });
@Module({ imports: [ScheduleModule.forRoot(), locks], providers: [Jobs] })
class App {}
(await NestFactory.createApplicationContext(App)).enableShutdownHooks();
`,
    );
    const env = { ...process.env, NO_COLOR: '1' };
    const { stdout, stderr } = spawnSync(process.execPath, ['main.js'], {
      cwd,
      env,
      encoding: 'utf8',
      timeout: 120_000,
    });
    expect(stdout).toMatch(/^the job ends held\nthe pool closes$/m);
    expect(stderr).toMatch(/^The lease on "plain" was lost/m);
    expect(stderr.match(/ERROR.*/g)).toEqual([
      expect.stringContaining('[Pawl] The lease on "hangs" was lost'),
    ]);
  },
);

it('C8: without drainMs, PawlModule lets a job finish before the pool closes, and still serves requests (docs/deploy/nest.md)', {
  timeout: 600_000,
}, () => {
  const cwd = project('nest-12', 'module');
  compile(
    cwd,
    `import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Pawl } from 'pawl';
import { PawlModule } from 'pawl/nest';

@Injectable()
class Database {
  onApplicationShutdown() {
    console.log('the pool closes');
  }
}
@Module({ imports: [PawlModule.forRoot({ where: './locks.db' })], providers: [Database] })
class App {}
const app = await NestFactory.createApplicationContext(App, { logger: false });
const pawl = app.get(Pawl);
let answer = () => {};
await new Promise<void>((started) => {
  pawl.every('job', 1000, async (lease) => {
    started();
    await new Promise<void>((resolve) => (answer = resolve));
    console.log('the job ends', lease.state);
  }, { onCrash: 'skip' });
});
const closing = app.close();
await sleep(200);
await pawl.withLock('request', () => console.log('a request'));
answer();
await closing;
`,
  );
  expect(runMain(cwd)).toBe('a request\nthe job ends held\nthe pool closes\n');
});

it.each([
  ['nest-11', 'commonjs'],
  ['nest-12', 'module'],
] as const)(
  '@Every on %s either starts its schedule or fails the startup',
  { timeout: 600_000 },
  (packages, type) => {
    // As after npm install, Pawl can import the project's Nest.
    const cwd = join(project(packages, type), 'app');
    for (const path of ['package.json', 'dist', 'dist-cjs'])
      cpSync(join(folder, 'node_modules/pawl', path), join(cwd, 'node_modules/pawl', path), {
        recursive: true,
      });
    symlinkSync(join(root, 'node_modules/croner'), join(cwd, 'node_modules/croner'));
    compile(
      cwd,
      `import { Controller, Inject, Injectable, Module, type ModuleMetadata, Scope } from '@nestjs/common';
import { LazyModuleLoader, NestFactory, REQUEST } from '@nestjs/core';
import { Cron, Interval } from '@nestjs/schedule';
import type { Lease } from 'pawl';
import { Every, OncePer, PawlModule } from 'pawl/nest';
import { memoryEngine } from 'pawl/testing';

let onRun = (_what: string) => {};
@Injectable()
class Plain {
  readonly steps: string[] = [];
  onApplicationBootstrap() { this.steps.push('own hook'); }
  @Every('job', 1000, { onCrash: 'skip' })
  run(lease: Lease, tick: Date) { onRun([...this.steps, lease.name, tick.getTime() % 1000].join()); }
}
@Injectable() class Overriding extends Plain { override onApplicationBootstrap() {} }
@Controller() class OnController extends Plain {}
@Injectable({ scope: Scope.REQUEST }) class PerRequest extends Plain {}
@Injectable({ scope: Scope.TRANSIENT }) class Transient extends Plain {}
@Injectable() class Tenant { constructor(@Inject(REQUEST) readonly request: unknown) {} }
@Injectable() class Dependent extends Plain { constructor(readonly tenant: Tenant) { super(); } }
class InSeconds { @Every('job', 60, { onCrash: 'skip' }) run() {} }
class CronString { @Every('job', '* * * * * *', { onCrash: 'skip', timezone: 'Europe/Berlin' }) run() { onRun('cron'); } }
class FromQuartz { @Every('job', '0 0 12 ? * 2-6', { onCrash: 'skip' }) run() {} }
class WithCron { @Cron('0 3 * * *') @Every('job', 1000, { onCrash: 'skip' }) run() {} }
class IntervalAbove { @Interval(1000) @OncePer('job', { everyMs: 1000 }) run() {} }
class IntervalBelow { @OncePer('job', { everyMs: 1000 }) @Interval(1000) run() {} }
@Module({ providers: [Plain] }) class Lazy {}

async function outcomeOf(metadata: ModuleMetadata, lazy?: typeof Lazy) {
  @Module({ imports: [PawlModule.forRoot({ where: memoryEngine() })], ...metadata })
  class App {}
  const app = await NestFactory.createApplicationContext(App, { logger: false, abortOnError: false });
  try {
    if (lazy) await app.get(LazyModuleLoader).load(() => lazy);
    return await new Promise<string>((resolve) => (onRun = resolve));
  } finally {
    await app.close();
  }
}

async function main() {
  const cases: Record<string, [ModuleMetadata, (typeof Lazy)?]> = {
    plain: [{ providers: [Plain, Tenant] }],
    useClass: [{ providers: [{ provide: 'JOBS', useClass: Plain }] }],
    overriding: [{ providers: [Overriding] }],
    controller: [{ controllers: [OnController] }],
    perRequest: [{ providers: [PerRequest] }],
    scopedUseClass: [{ providers: [{ provide: 'JOBS', useClass: Plain, scope: Scope.REQUEST }] }],
    dependent: [{ providers: [Tenant, Dependent] }],
    transient: [{ providers: [Transient] }],
    useFactory: [{ providers: [{ provide: Plain, useFactory: () => new Plain() }] }],
    useValue: [{ providers: [{ provide: Plain, useValue: new Plain() }] }],
    lazy: [{}, Lazy],
    inSeconds: [{ providers: [InSeconds] }],
    cronString: [{ providers: [CronString] }],
    fromQuartz: [{ providers: [FromQuartz] }],
    withCron: [{ providers: [WithCron] }],
    intervalAbove: [{ providers: [IntervalAbove] }],
    intervalBelow: [{ providers: [IntervalBelow] }],
  };
  const outcomes: Record<string, string> = {};
  for (const [name, args] of Object.entries(cases))
    outcomes[name] = await outcomeOf(...args).catch(({ code, message }) => code + ' ' + message);
  console.log(JSON.stringify(outcomes));
}
main();
`,
    );
    const rejected = (text: string) => expect.stringMatching(`^PAWL_INVALID_ARGUMENT .*${text}`);
    expect(JSON.parse(runMain(cwd))).toEqual({
      plain: 'own hook,job,0',
      useClass: 'own hook,job,0',
      overriding: 'job,0',
      controller: 'own hook,job,0',
      perRequest: rejected('PerRequest is request-scoped'),
      scopedUseClass: rejected('Plain is request-scoped'),
      dependent: rejected('Dependent is request-scoped, or depends on'),
      transient: rejected('Transient is transient'),
      useFactory: rejected('did not construct'),
      useValue: rejected('did not construct'),
      lazy: rejected('lazy-loaded'),
      inSeconds: rejected('whole ms'),
      cronString: 'cron',
      fromQuartz: rejected('Write names instead'),
      withCron: rejected('Remove its @Cron'),
      intervalAbove: rejected('both @OncePer and @Interval'),
      intervalBelow: rejected('both @OncePer and @Interval'),
    });
  },
);

it('a Nest job fails if it returns an Observable, and holds its lock with lastValueFrom', {
  timeout: 600_000,
}, () => {
  const cwd = project('nest-12', 'module');
  compile(
    cwd,
    `import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type { Lease } from 'pawl';
import { OncePer, PawlModule } from 'pawl/nest';
import { lastValueFrom, map, timer } from 'rxjs';

const isHeldLater = (lease?: Lease) => timer(100).pipe(map(() => lease?.held));
@Injectable()
class Jobs {
  @OncePer('awaits', { everyMs: 60_000 })
  async awaits(lease?: Lease) {
    return await lastValueFrom(isHeldLater(lease));
  }
  @OncePer('returns', { everyMs: 60_000 })
  async returns(lease?: Lease) {
    return isHeldLater(lease);
  }
}
@Module({ imports: [PawlModule.forRoot({ where: './locks.db' })], providers: [Jobs] })
class App {}
const app = await NestFactory.createApplicationContext(App, { logger: false });
const jobs = app.get(Jobs);
console.log([await jobs.awaits(), await jobs.returns().catch(({ code }) => code)].join());
await app.close();
`,
  );
  expect(runMain(cwd)).toBe('true,PAWL_INVALID_ARGUMENT\n');
});

describe.skipIf(!haveRedis())('a BullMQ job', { timeout: 600_000 }, () => {
  /** Runs a program that has a `queue` on a new Redis server. @returns its output */
  async function withQueue(program: string, processor = ''): Promise<string> {
    const redis = new RedisServer();
    await redis.start();
    onTestFinished(() => redis.stop());
    const cwd = project('schedulers', 'module');
    const setup = `import { once } from 'node:events';
      import { Queue, Worker } from 'bullmq';
      const connection = { host: '127.0.0.1', port: ${redis.port} };
      const queue = new Queue('reports', { connection });`;
    writeFileSync(join(cwd, 'main.js'), `${setup}\n${program}\nprocess.exit();`);
    writeFileSync(join(cwd, 'processor.js'), processor);
    return runMain(cwd);
  }

  it.each([
    ['fails with the message of a wrapped error', 'new Error(error.message, { cause: error })', /"busy"/],
    ["can't report Pawl's own error", 'error', /BigInt|exit/],
  ])('in a sandbox %s (docs/reference/schedulers.md)', async (_, thrown, reason) => {
    const output = await withQueue(
      `await queue.add('report', {});
      const [, error] = await once(new Worker('reports', import.meta.dirname + '/processor.js', { connection }), 'failed');
      console.log(error.message);`,
      `import { connect } from 'pawl';
      export default async function () {
        await using pawl = await connect('./locks.db');
        await pawl.withLock('busy', { maxHoldMs: 10 }, () => new Promise(() => {})).catch((error) => { throw ${thrown}; });
      }`,
    );
    expect(output).toMatch(reason);
  });
});
