/** Follows each row of the guide's table of IDs. Next to each, the IDs of other rows show what goes wrong without it. */
import { beforeAll, describe, expect, it } from 'vitest';
import { CHECKOUT } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { allDone, QueueScene } from './queue-scene.ts';
import { BULLMQ_PACKAGES, bullmqWorker, changed, PAGE } from './queue-workers.ts';
import { installed } from './scene.ts';

const OPTIONS = { concurrent: true, timeout: 300_000, skip: !havePostgres() || !haveRedis() };
const TABLE = [...CHECKOUT.read(PAGE).matchAll(/^\| (.+) \| (.+) \|$/gm)].slice(2);

/** The code for each ID that the table describes in words. */
const BY_RECORD = 'record';
const BY_RUN = "job.queueQualifiedName + ':' + job.id";
const BY_RUN_AND_RECORD = `${BY_RUN} + ':' + record`;
const BY_UUID_IN_DATA = 'job.data.uuid';
const BY_NEW_UUID = 'crypto.randomUUID()';

/** @returns the code for the ID in the first row that fits the work, which is described by the beginnings of all rows that do */
function advised(...fitting: string[]): string {
  const [, , id] = TABLE.find(([, work]) =>
    [...fitting, 'Anything else'].some((each) => work.startsWith(each)),
  );
  if (id.startsWith("That record's ID")) return BY_RECORD;
  if (id.startsWith("The ID of that other job's work, joined to the record's")) return BY_RUN_AND_RECORD;
  if (id.startsWith('A `randomUUID()` that you put into the data')) return BY_UUID_IN_DATA;
  return /^`` (.+) ``/.exec(id)[1];
}

const FOR_A_RECORD = 'Happens once for a record';
const FOR_EACH_PARENT = 'Is repeated for many records';
const FOR_EACH_RUN = 'Is new in every run of a job scheduler';

/**
 * A worker whose jobs do `work` once for each record, unless they are children. `work` is either `pay` or `addChild`.
 * With `isInterrupted`, the first attempt of each fails afterwards.
 */
function workerFor(work: string, records: string[], id: string, { isInterrupted = false } = {}) {
  return changed(bullmqWorker(), {
    '(lease) => handle(lease, job)': `async (lease) => {
      if (job.name === 'child') return handle(lease, job);
      const pay = (data) => handle(lease, { data });
      const addChild = (data) => queue.add('child', data);
      console.log('started ' + job.id);
      for (const record of ${JSON.stringify(records)}) await ${work}({ paymentId: ${id}, accountId: 0, amount: 1 });
      if (${isInterrupted} && job.attemptsMade === 0) throw new Error('The job is interrupted.');
    }`,
    'serve({': `const newData = () => ({ accountId: 0, uuid: crypto.randomUUID() });
    $&
      async schedule({ limit, opts }) {
        await queue.upsertJobScheduler('run', { pattern: '*/2 * * * * *', limit }, { data: newData(), opts });
      },
      addByHand: async () => void (await queue.add('run', newData())),
      retryFailed: async () => (await queue.getFailed())[0].retry(),`,
  });
}

describe('the ID of the work (docs/tasks/queues.md)', OPTIONS, () => {
  // An installation blocks this process, which also runs the provider of every test.
  beforeAll(() => void installed(BULLMQ_PACKAGES), 600_000);

  it.for([
    ['once with the advised ID, in a child', 'addChild', () => advised(FOR_A_RECORD, FOR_EACH_PARENT), 1],
    ['once with the advised ID, in the job itself', 'pay', () => advised(FOR_A_RECORD, FOR_EACH_RUN), 1],
    ["twice with an ID from the parent's", 'addChild', () => BY_RUN_AND_RECORD, 2],
    ["twice with the ID of the scheduler's job", 'pay', () => BY_RUN, 2],
  ])(
    "if a scheduled job's next run meets an unsettled invoice, it is charged %s",
    async ([, work, id, count], test) => {
      const scene = await new QueueScene(workerFor(work, ['invoice-1'], id()), test).start();
      scene.provider.set('fails');
      const worker = await scene.startWorker();
      await scene.call('schedule', { limit: 2 });
      await scene.until(
        'both runs have started',
        () => new Set(worker.output.match(/started .*/g)).size === 2,
      );
      scene.provider.set('works');
      expect(await scene.outcome()).toEqual(allDone(count));
    },
  );

  it.for([
    [
      'one in each run with the advised ID, in a child',
      'addChild',
      () => advised(FOR_EACH_PARENT, FOR_EACH_RUN),
      4,
    ],
    [
      'one in each run with the advised ID, in a loop',
      'pay',
      () => advised(FOR_EACH_PARENT, FOR_EACH_RUN),
      4,
    ],
    ["only the first with the record's ID", 'addChild', () => BY_RECORD, 2],
    ['two in each run with a UUID', 'addChild', () => BY_NEW_UUID, 8],
  ])('if a job that sends reminders is retried, each user gets %s', async ([, work, id, count], test) => {
    const program = workerFor(work, ['ada', 'bob'], id(), { isInterrupted: true });
    const scene = await new QueueScene(program, test).start();
    await scene.startWorker();
    await scene.call('schedule', { limit: 2 });
    expect(await scene.outcome()).toEqual(allDone(count));
  });

  it.for([
    ['once in each run with the advised ID', () => advised(FOR_EACH_RUN), 2],
    ['only in the first run with a UUID in the data', () => BY_UUID_IN_DATA, 1],
  ])("if a scheduler's jobs are retried, their report is sent %s", async ([, id, count], test) => {
    const scene = await new QueueScene(workerFor('pay', [''], id(), { isInterrupted: true }), test).start();
    await scene.startWorker();
    await scene.call('schedule', { limit: 2 });
    expect(await scene.outcome()).toEqual(allDone(count));
  });

  it.for([
    ['once with the advised ID', () => advised(), 2],
    ['only before the loss with the ID of the job', () => BY_RUN, 1],
  ])(
    'other work that is retried, before and after Redis loses its data, is done %s',
    async ([, id, count], test) => {
      const scene = await new QueueScene(workerFor('pay', [''], id(), { isInterrupted: true }), test).start();
      await scene.startWorker();
      await scene.call('addByHand');
      await scene.outcome();
      await scene.redis.kill();
      await scene.redis.start();
      await scene.call('addByHand');
      expect(await scene.outcome()).toEqual(allDone(count));
    },
  );

  it.for([
    ['once if you retry it', 'retryFailed', allDone(1)],
    ['twice if you add it again', 'addByHand', { ...allDone(2), failed: 1 }],
  ])("a scheduler's failed job does its work %s", async ([, repair, outcome], test) => {
    const program = workerFor('pay', [''], advised(FOR_EACH_RUN), { isInterrupted: true });
    const scene = await new QueueScene(program, test).start();
    await scene.startWorker();
    await scene.call('schedule', { limit: 1, opts: { attempts: 1 } });
    expect(await scene.outcome()).toEqual({ ...allDone(1), failed: 1 });
    await scene.call(repair);
    expect(await scene.outcome()).toEqual(outcome);
  });
});
