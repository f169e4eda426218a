/**
 * The programs around the samples of docs/tasks/queues.md.
 *
 * Whether a job survives depends on how the delays between its attempts compare with `runMs`, so the programs divide both by 3.
 * A queue notices a dead worker sooner than that, which is the hardest case, because the job comes back while `once` still counts
 * it as running. Pawl's TTL and the times of the shutdown stay as they are.
 */
import { quote } from '../advice/database-setup.ts';
import { assemble } from '../samples/assemble.ts';
import type { Replacements } from './row.ts';

export const PAGE = 'docs/tasks/queues.md';
const REFERENCE = 'docs/reference/schedulers.md';

/** The source of a worker, and the npm packages that it needs. */
export interface WorkerProgram {
  readonly text: string;
  readonly packages: string;
}

export const BULLMQ_PACKAGES =
  'bullmq@6.9.14 ioredis@6.2.0 @nestjs/bullmq@12.0.2 @nestjs/common@12.9.0 @nestjs/core@12.9.0 reflect-metadata@0.2.2 rxjs@7.8.2';
/** This version only closes its workers after the module's drain, whereas 12.0.2 waits for them before it. */
export const OLDER_NEST_PACKAGES = BULLMQ_PACKAGES.replace('bullmq@12.0.2', 'bullmq@12.0.0');
export const OTHER_PACKAGES = 'pg-boss@12.45.0 graphile-worker@0.18.1';

export const printed = (pattern: RegExp) => quote('tasks/queues', pattern);
/** The same for the reference's advice on other queues. */
export const advised = (pattern: RegExp) => quote('reference/schedulers', pattern);
const STALLS = 'lockDuration: 10_000, stalledInterval: 1000';
const SHORTER_TIMES = { 'delay: 5000': 'delay: 1667', 'concurrency: 5': `$&, ${STALLS}` };

/** Returns `program` with these changes. It throws if a text is missing, so that a test can't silently run something else. */
export function changed(program: WorkerProgram, replacements: Replacements): WorkerProgram {
  let { text } = program;
  for (const [old, replacement] of Object.entries(replacements)) {
    if (!text.includes(old)) throw new Error(`The worker doesn't contain "${old}".`);
    text = text.replaceAll(old, replacement);
  }
  return { ...program, text };
}

function withHandle(frame: string, packages = BULLMQ_PACKAGES): WorkerProgram {
  const start = `import { createPawl } from 'pawl';
import { bullmqFunctions, connection, pool, sendReceipt, serve, store } from '../guides/queue-instance.ts';
// sample: function handle`;
  const text = assemble(`${start}\n${frame}\n`, PAGE);
  return changed({ text, packages }, { "onCrash: 'repeat'": '$&, runMs: 20_000' });
}

export function bullmqWorker(): WorkerProgram {
  const frame = `const pawl = createPawl(process.env.LOCKS_URL);
    // sample: new Worker
    serve({ ...bullmqFunctions(queue) });`;
  return changed(withHandle(frame), SHORTER_TIMES);
}

/** A worker with the guide's `handle` and concurrency, which doesn't retry its jobs, and only closes Pawl at a shutdown. */
export function naiveWorker(): WorkerProgram {
  return withHandle(`import { Queue, Worker } from 'bullmq';
    const pawl = createPawl(process.env.LOCKS_URL);
    const limits = { waitMs: 660_000, maxHoldMs: 600_000 };
    const queue = new Queue('reports', { connection });
    new Worker(
      'reports',
      (job) => pawl.withLock(job.queueName + ':' + job.id, limits, (lease) => handle(lease, job)),
      { connection, concurrency: 5, ${STALLS} },
    );
    process.once('SIGTERM', () => pawl.close().then(() => process.exit()));
    serve(bullmqFunctions(queue));`);
}

export function nestWorker(packages = BULLMQ_PACKAGES): WorkerProgram {
  const frame = `import 'reflect-metadata';
import { BullModule, getQueueToken } from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { PawlModule } from 'pawl/nest';
    ${printed(/^(const defaultJobOptions = .*)/m)}
    ${printed(/^(const limits = .*)/m)}
    // sample: class Accounts
    class Pools {
      async onApplicationShutdown() {
        await Promise.all([pool.end(), store.close()]);
      }
    }
    @Module({
      imports: [
        BullModule.forRoot({ connection }),
        BullModule.registerQueue({ name: 'accounts', defaultJobOptions }),
        PawlModule.forRoot({ where: process.env.LOCKS_URL, drainMs: 25_000 }),
      ],
      providers: [Accounts, Pools],
    })
    class App {}
    const app = await NestFactory.createApplicationContext(App, { logger: ['error'] });
    app.enableShutdownHooks();
    // sample: function startDrain
    serve({ ...bullmqFunctions(app.get(getQueueToken('accounts'))) });`;
  return changed(withHandle(assemble(frame, REFERENCE), packages), SHORTER_TIMES);
}

/** The parts of the first sample that the page's list of other queues keeps. */
function withOtherQueue(setup: string, stop: string): WorkerProgram {
  const frame = `const pawl = createPawl(process.env.LOCKS_URL);
    const connectionString = process.env.DATABASE_URL;
    ${printed(/^(const limits = .*)/m)}
    const work = ${printed(/(\(job\) => pawl\.withLock.*),$/m)};
    const countsOf = async (sql) => (await pool.query(sql)).rows[0];
${setup}
    process.once('SIGTERM', async () => {
      ${printed(/^ {2}(setTimeout.*)/m)}
      await Promise.all([${stop}, pawl.close()]);
      await Promise.all([pool.end(), store.close()]);
    });`;
  return withHandle(frame, OTHER_PACKAGES);
}

export function pgBossWorker(): WorkerProgram {
  const setup = `import { PgBoss } from 'pg-boss';
    const boss = new PgBoss({ connectionString, superviseIntervalSeconds: 1, monitorIntervalSeconds: 1 });
    await boss.on('error', console.error).start();
    await boss.createQueue('accounts', { ${advised(/pg-boss:.*?`(retryLimit.*?)`/)} });
    await boss.work('accounts', { localConcurrency: 5, pollingIntervalSeconds: 0.5 }, ([job]) => work(job));
    serve({
      async add(payments) {
        for (const data of payments) await boss.send('accounts', data);
      },
      counts: () => countsOf(\`SELECT count(*) FILTER (WHERE state < 'completed')::int AS open,
        count(*) FILTER (WHERE state = 'active')::int AS active, count(*) FILTER (WHERE state = 'failed')::int AS failed
        FROM pgboss.job WHERE name = 'accounts'\`),
    });`;
  return changed(withOtherQueue(setup, advised(/`(boss\.stop.*?)`/)), { 'retryDelay: 5': 'retryDelay: 2' });
}

export function graphileWorker(): WorkerProgram {
  const setup = `import { run } from 'graphile-worker';
    const taskList = { payment: (data) => work({ data }) };
    const runner = await run({ connectionString, concurrency: 5, taskList, ${advised(/`(noHandleSignals.*?)`/)} });
    serve({
      async add(payments) {
        for (const data of payments) await runner.addJob('payment', data);
      },
      counts: () => countsOf(\`SELECT count(*) FILTER (WHERE attempts < max_attempts OR locked_at IS NOT NULL)::int AS open,
        count(locked_at)::int AS active, count(*) FILTER (WHERE attempts = max_attempts AND locked_at IS NULL)::int AS failed
        FROM graphile_worker.jobs\`),
    });`;
  return withOtherQueue(setup, advised(/`(runner\.stop.*?)`/));
}
