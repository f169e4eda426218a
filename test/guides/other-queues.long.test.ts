import { beforeAll, describe, expect, it } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { crash, deployment, JOBS, restart } from './queue-faults.ts';
import { allDone, QueueScene } from './queue-scene.ts';
import { changed, graphileWorker, OTHER_PACKAGES, pgBossWorker } from './queue-workers.ts';
import { installed } from './scene.ts';

const OPTIONS = { concurrent: true, timeout: 300_000 };
const QUEUES = [
  ['pg-boss', pgBossWorker],
  ['graphile-worker', graphileWorker],
];

describe.skipIf(!havePostgres() || !haveRedis())('other queues (docs/tasks/queues.md)', OPTIONS, () => {
  beforeAll(() => void installed(OTHER_PACKAGES), 600_000);

  it.for(QUEUES)('C8: %s loses no job in a deployment with a backlog', async ([, program], test) => {
    const scene = await new QueueScene(program(), test).start();
    const old = await deployment(scene);
    expect(await scene.outcome()).toEqual(allDone(JOBS));
    expect(old.exit).toBe(0);
  });

  it.for(QUEUES)("%s loses no job when the locks' database restarts", async ([, program], test) => {
    const scene = await new QueueScene(program(), test).start({ separateLocks: true });
    await restart(scene);
    expect(await scene.outcome()).toEqual(allDone(JOBS));
  });

  it('O2: pg-boss sends every receipt after kill -9 inside once', async (test) => {
    const program = changed(pgBossWorker(), { 'retryLimit:': 'expireInSeconds: 10, $&' });
    const scene = await new QueueScene(program, test).start();
    await crash(scene);
    expect(await scene.outcome()).toEqual(allDone(JOBS));
  });

  it('O2: graphile-worker sends every receipt after kill -9 inside once', async (test) => {
    const scene = await new QueueScene(graphileWorker(), test).start();
    await crash(scene);
    await scene.until(
      "only the dead worker's jobs are left",
      async () => (await scene.call('counts')).open === 5,
    );
    // Otherwise they would stay locked for four hours.
    await scene.query(
      'SELECT graphile_worker.force_unlock_workers(array_agg(locked_by)) FROM graphile_worker.jobs',
    );
    expect(await scene.outcome()).toEqual(allDone(JOBS));
  });
});
