import { execFile } from 'node:child_process';
import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { documentedPrograms } from '../support/servers/server-tools.ts';
import { crash, deployment, JOBS, restart } from './queue-faults.ts';
import { allDone, payments, QueueScene } from './queue-scene.ts';
import {
  BULLMQ_PACKAGES,
  bullmqWorker,
  changed,
  nestWorker,
  OLDER_NEST_PACKAGES,
  printed,
} from './queue-workers.ts';
import { installed } from './scene.ts';

const root = join(import.meta.dirname, '../..');
const OPTIONS = { concurrent: true, timeout: 300_000 };

describe.skipIf(!havePostgres() || !haveRedis())('a BullMQ worker (docs/tasks/queues.md)', OPTIONS, () => {
  // An installation blocks this process, which also runs the provider of every test.
  beforeAll(() => {
    for (const packages of [BULLMQ_PACKAGES, OLDER_NEST_PACKAGES]) installed(packages);
  }, 600_000);

  it.for([
    ['', bullmqWorker],
    [', in Nest', nestWorker],
  ])('O2: sends every receipt after kill -9 inside once%s', async ([, program], test) => {
    const scene = await new QueueScene(program(), test).start();
    await crash(scene);
    expect(await scene.outcome()).toEqual(allDone(JOBS));
  });

  it('O2: credits a payment once if it is paused while it sends the receipt, which is repeated with its key', async (test) => {
    const scene = await new QueueScene(bullmqWorker(), test).start();
    scene.provider.set('hangs');
    const paused = await scene.startWorker();
    await scene.call('add', payments(1));
    await scene.untilSending(1);
    paused.pause();
    scene.provider.set('works');
    await scene.startWorker();
    await scene.outcome();
    paused.resume();
    await scene.stopWorker(paused, 'SIGTERM');
    expect(await scene.outcome()).toEqual({ ...allDone(1), repeated: ['receipt-p0'] });
    expect(paused.exit).toBe(0);
  });

  it('O3: credits a payment and sends its receipt once if it is paused right after the commit', async (test) => {
    const scene = await new QueueScene(bullmqWorker(), test).start();
    const paused = await scene.startWorker({ PAUSE_AFTER_COMMIT: 'yes' });
    const added = scene.call('add', payments(1));
    await scene.until('it has committed', async () => (await scene.query('TABLE credit')).length === 1);
    await scene.startWorker();
    await scene.outcome();
    paused.resume();
    await added;
    await scene.stopWorker(paused, 'SIGTERM');
    expect(await scene.outcome()).toEqual(allDone(1));
    expect(scene.provider.calls).toMatchObject([{ by: 'worker1' }]);
    expect(paused.exit).toBe(0);
  });

  it("loses no job when the locks' database restarts", async (test) => {
    const scene = await new QueueScene(bullmqWorker(), test).start({ separateLocks: true });
    await restart(scene);
    expect(await scene.outcome()).toEqual(allDone(JOBS));
  });

  it.for([
    ['a deployment', bullmqWorker, 0],
    // After its hooks, Nest ends the process with the signal that it has received.
    ['a deployment in Nest', nestWorker, 'SIGTERM'],
    ['a deployment on @nestjs/bullmq 12.0.0', () => nestWorker(OLDER_NEST_PACKAGES), 'SIGTERM'],
  ])('C8: loses no job in %s with a backlog', async ([, program, exit], test) => {
    const scene = await new QueueScene(program(), test).start();
    const old = await deployment(scene);
    expect(await scene.outcome()).toEqual(allDone(JOBS));
    expect(old.exit).toBe(exit);
    // Retries would hide a worker that goes on taking jobs. The drain may only reject the one that was waiting for its lock.
    const rejected = (await scene.call('errors')).filter((text) => text.startsWith('ClosedError'));
    expect(rejected.length).toBe(1);
  });

  it('O3: handles a webhook once, whether it is repeated during its first job or afterwards', async (test) => {
    const scene = await new QueueScene(bullmqWorker(), test).start();
    await scene.startWorker();
    await scene.startWorker();
    for (let round = 0; round < 2; round += 1) {
      await scene.call('add', [...payments(4), ...payments(4)]);
      expect(await scene.outcome()).toEqual(allDone(4));
    }
  });

  it('skips no new job after Redis has lost its data', async (test) => {
    const scene = await new QueueScene(bullmqWorker(), test).start();
    await scene.startWorker();
    const earlierIds = await scene.call('add', payments(5));
    await scene.outcome();
    await scene.redis.kill();
    await scene.redis.start();
    expect(await scene.call('add', payments(5, 5))).toEqual(earlierIds);
    expect(await scene.outcome()).toEqual(allDone(10));
  });

  it("retries a scheduler's jobs once it is upserted again, and keeps two tenants' runs apart", async (test) => {
    const program = changed(bullmqWorker(), {
      'const { paymentId,': `const { paymentId = ${printed(/a daily report \| `` (.*?) ``/)},`,
      '{ connection, defaultJobOptions': '$&, prefix: process.env.TENANT',
      '{ connection, concurrency': '{ prefix: process.env.TENANT, connection, concurrency',
      'serve({': `$& async schedule(startDate) {
        const template = { data: { accountId: 0, amount: 1 } };
        const withoutOptions = new Queue('accounts', { connection, prefix: process.env.TENANT });
        await withoutOptions.upsertJobScheduler('fee', { pattern: '0 0 1 1 *' }, template);
        await queue.upsertJobScheduler('fee', { pattern: '* * * * * *', startDate, limit: 3 }, template);
      },`,
    });
    const scene = await new QueueScene(program, test).start();
    const tenants = [await scene.startWorker({ TENANT: 'one' }), await scene.startWorker({ TENANT: 'two' })];
    scene.provider.set('fails');
    const startDate = Date.now() + 3000;
    await Promise.all(tenants.map((worker) => scene.call('schedule', startDate, worker)));
    await scene.until(
      'each run has failed',
      () => new Set(scene.provider.calls.map(({ what }) => what)).size === 6,
    );
    scene.provider.set('works');
    await scene.until(
      'the first tenant is done',
      async () => (await scene.call('counts', null, tenants[0])).open === 0,
    );
    expect(await scene.outcome()).toEqual(allDone(6));
  });

  it('has samples that type-check in strict mode', async ({ onTestFinished }) => {
    const folder = await mkdtemp(join(root, 'test/.snippets-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    await symlink(installed(BULLMQ_PACKAGES), join(folder, 'node_modules'));
    const programs = ['tasks/queues', 'reference/schedulers']
      .flatMap(documentedPrograms)
      .filter((program) => program.includes("from 'bullmq'"));
    expect(programs).toHaveLength(2);
    for (const [i, program] of programs.entries()) await writeFile(join(folder, `${i}.ts`), program);
    // A Nest project has decorators and parameter properties.
    const compilerOptions = { experimentalDecorators: true, erasableSyntaxOnly: false };
    const tsconfig = { extends: join(root, 'tsconfig.json'), compilerOptions, include: ['*.ts'] };
    await writeFile(join(folder, 'tsconfig.json'), JSON.stringify(tsconfig));
    const tsc = promisify(execFile)(join(root, 'node_modules/.bin/tsc'), ['-p', folder]);
    expect((await tsc.catch((error) => error)).stdout).toBe('');
  });
});
