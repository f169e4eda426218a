import { beforeAll, describe, expect, it } from 'vitest';
import { quote } from '../advice/database-setup.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { crash, deployment, JOBS, restart } from './queue-faults.ts';
import { allDone, payments, QueueScene } from './queue-scene.ts';
import {
  BULLMQ_PACKAGES,
  bullmqWorker,
  changed,
  naiveWorker,
  nestWorker,
  OLDER_NEST_PACKAGES,
  printed,
} from './queue-workers.ts';
import { installed } from './scene.ts';

const OPTIONS = { concurrent: true, timeout: 300_000, skip: !havePostgres() || !haveRedis() };
/** Gives the drain 2.5 seconds, and the exit timer a little more. */
function withShortShutdown(program) {
  const client = program.text.includes('get(Pawl)') ? 'get(Pawl)' : 'pawl';
  return changed(program, { [`${client}.close()`]: `${client}.close({ drainMs: 2500 })`, '28_000': '2800' });
}

// An installation blocks this process, which also runs the provider of every test.
beforeAll(() => {
  if (!OPTIONS.skip) for (const packages of [BULLMQ_PACKAGES, OLDER_NEST_PACKAGES]) installed(packages);
}, 600_000);

describe('the advice for BullMQ (docs/tasks/queues.md)', OPTIONS, () => {
  it.for([
    ['the sample', bullmqWorker],
    ['Nest', nestWorker],
  ])(
    '%s exits by its timer if a job hangs, and that job survives two such deployments',
    async ([, program], test) => {
      const scene = await new QueueScene(withShortShutdown(program()), test).start();
      scene.provider.set('hangs');
      let worker = await scene.startWorker();
      await scene.call('add', payments(1));
      for (const attempts of [1, 2]) {
        await scene.until('the job hangs', () => scene.provider.calls.length === attempts);
        await scene.stopWorker(worker, 'SIGTERM');
        expect(worker.exit).toBe(1);
        worker = await scene.startWorker();
      }
      scene.provider.set('works');
      expect(await scene.outcome()).toEqual(allDone(1));
    },
  );

  it.for([
    ['SIGTERM', 'the sample', bullmqWorker],
    ['SIGTERM', 'Nest', nestWorker],
    ['SIGINT', 'Nest', nestWorker],
  ])(
    'C8: on %s, %s hands a long job to another worker between two steps, and each step runs once',
    async ([signal, , worker], test) => {
      const program = changed(worker(), {
        '(lease) => handle(lease, job)': `async (lease) => {
        for (let step = 0; step < 3; step += 1) {
          ${printed(/Call `(lease\.finishRequested.*?)` between steps/)};
          await handle(lease, { data: { ...job.data, paymentId: job.data.paymentId + '-' + step } });
        }
      }`,
      });
      const scene = await new QueueScene(program, test).start();
      scene.provider.set('hangs');
      const old = await scene.startWorker();
      await scene.call('add', payments(1));
      await scene.untilSending(1);
      const exited = scene.stopWorker(old, signal);
      await old.says('stopping');
      scene.provider.set('works');
      await exited;
      await scene.startWorker();
      expect(await scene.outcome()).toEqual(allDone(3));
      expect(scene.provider.calls.map(({ by }) => by)).toEqual(['worker0', 'worker1', 'worker1']);
    },
  );

  it('a drain fails a job that was added without the options, if it is waiting for its lock', async (test) => {
    const program = changed(bullmqWorker(), { '{ connection, defaultJobOptions }': '{ connection }' });
    const scene = await new QueueScene(program, test).start();
    await deployment(scene);
    expect(await scene.outcome()).toEqual({ ...allDone(JOBS - 1), failed: 1 });
  });

  it('C8: after the signal, Nest rejects the lock call of a request, but not that of a running job', async (test) => {
    const program = changed(nestWorker(), {
      '(lease) => handle(lease, job)': `(lease) => handle(lease, job).then(() => this.pawl.withLock('audit', () => console.log('audited')))`,
      'serve({': `$& request: () => app.get(Pawl).withLock('other', () => 'ran').catch(({ code }) => code),`,
    });
    const scene = await new QueueScene(program, test).start();
    scene.provider.set('hangs');
    const worker = await scene.startWorker();
    await scene.call('add', payments(1));
    await scene.untilSending(1);
    expect(await scene.call('request')).toBe('ran');
    const exited = scene.stopWorker(worker, 'SIGTERM');
    await worker.says('stopping');
    expect(await scene.call('request')).toBe('PAWL_CLOSED');
    scene.provider.set('works');
    await exited;
    expect(worker.output).toContain('audited');
  });

  const BY_JOB_ID = { 'const { paymentId,': 'const paymentId = job.id;\nconst {' };

  it.for([
    ['once if the application keeps its IDs', BY_JOB_ID, 1],
    ['twice if the application changes its IDs', {}, 2],
  ])('a job that is retried after a deployment is applied %s', async ([, ids, credited], test) => {
    const scene = await new QueueScene(changed(bullmqWorker(), BY_JOB_ID), test).start();
    scene.provider.set('fails');
    const old = await scene.startWorker();
    await scene.call('add', payments(1));
    await scene.until('the receipt has failed', () => scene.provider.calls.length > 0);
    await scene.stopWorker(old, 'SIGTERM');
    scene.provider.set('works');
    await scene.startWorker({}, changed(bullmqWorker(), ids));
    expect(await scene.outcome()).toEqual({ ...allDone(1), credited });
  });

  it.for([
    ['once if its table has a primary key', '', 1],
    ['twice if its table has no primary key', 'ALTER TABLE credit DROP CONSTRAINT credit_pkey', 2],
  ])(
    "a job that overlaps with itself while the lock's name changes is applied %s",
    async ([, sql, credited], test) => {
      // BullMQ considers this worker stalled, although it is still inside its transaction.
      const stalling = changed(bullmqWorker(), {
        'job.data.accountId}`, limits': 'job.queueName + job.id}`, { ttlMs: 120_000 }',
        'concurrency: 5, lockDuration: 10_000': 'skipLockRenewal: true, lockDuration: 1000',
        'if (rowCount === 0) return;': "$& await sendReceipt(job.data, 'inside');",
      });
      const scene = await new QueueScene(bullmqWorker(), test).start();
      await scene.query(sql);
      scene.provider.set('hangs', (key) => key === 'inside');
      const old = await scene.startWorker({}, stalling);
      await scene.call('add', payments(1));
      await scene.untilSending(1);
      await scene.startWorker();
      const insertedOrWaiting = `SELECT FROM credit UNION SELECT FROM pg_stat_activity
      WHERE datname = current_database() AND wait_event = 'transactionid'`;
      await scene.until('the jobs overlap', async () => (await scene.query(insertedOrWaiting)).length > 0);
      scene.provider.set('works');
      await scene.stopWorker(old, 'SIGTERM');
      expect(await scene.outcome()).toMatchObject({ failed: 0, credited, repeated: [] });
    },
  );

  it.for([
    ['are retried if each has the options', 'opts: defaultJobOptions', allDone(2)],
    ["don't get the options of their queue", '', { failed: 1, credited: 1, receipts: 0, repeated: [] }],
  ])('the jobs of a flow %s', async ([, opts, outcome], test) => {
    const program = changed(bullmqWorker(), {
      '{ Queue,': '{ FlowProducer, Queue,',
      'serve({': `$& async addFlow(both) {
        const [child, parent] = both.map((data) => ({ name: 'payment', queueName: 'accounts', data, ${opts} }));
        await new FlowProducer({ connection }).add({ ...parent, children: [child] });
      },`,
    });
    const scene = await new QueueScene(program, test).start();
    scene.provider.set('fails');
    await scene.startWorker();
    await scene.call('addFlow', payments(2));
    await scene.until('the receipt has failed', () => scene.provider.calls.length > 0);
    scene.provider.set('works');
    expect(await scene.outcome()).toEqual(outcome);
  });

  const ioredisOptions = [/Set `(keepAlive.*?)`/, /`(socketTimeout: .*?)`/].map((each) =>
    quote('databases/redis', each),
  );

  it.for([
    ['a connection string', `'redis://127.0.0.1:' + connection.port`],
    ['a client of its own', `(locks = new Redis({ ...connection, ${ioredisOptions} }))`],
  ])(
    "C8: a deployment loses no job if Pawl reaches the queue's Redis through %s (docs/databases/redis.md)",
    async ([, where], test) => {
      const program = changed(bullmqWorker(), {
        'const pawl = createPawl(process.env.LOCKS_URL)': `import { Redis } from 'ioredis';\nlet locks;\nconst pawl = createPawl(${where})`,
        'store.close()': '$&, locks?.quit()',
      });
      const scene = await new QueueScene(program, test).start();
      const old = await deployment(scene);
      expect(await scene.outcome()).toEqual(allDone(JOBS));
      expect(old.exit).toBe(0);
    },
  );
});

// These show that the faults of queues.long.test.ts are hard enough.
describe("a worker without the guide's retries and shutdown", OPTIONS, () => {
  const inNest = () =>
    changed(nestWorker(OLDER_NEST_PACKAGES), {
      ', defaultJobOptions })': ' })',
      'void this.worker.close();': '',
      'void app.get(Pawl).close();': '',
    });

  it.for([
    ['in a deployment', naiveWorker, deployment],
    ['in a deployment in Nest', inNest, deployment],
    ['after kill -9 inside once', naiveWorker, crash],
    ["when the locks' database restarts", naiveWorker, restart],
  ])('fails jobs and leaves receipts unsent %s', async ([, program, fault], test) => {
    const scene = await new QueueScene(program(), test).start({ separateLocks: fault === restart });
    await fault(scene);
    const { failed, receipts } = await scene.outcome();
    expect(failed).toBeGreaterThan(1);
    expect(receipts).toBeLessThan(JOBS - 1);
  });
});
