import { beforeAll, describe, expect, it } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { crash, deployment, JOBS, restart, startBusyWorker } from './queue-faults.ts';
import { allDone, QueueScene } from './queue-scene.ts';
import { advised, changed, graphileWorker, OTHER_PACKAGES, pgBossWorker } from './queue-workers.ts';
import { installed } from './scene.ts';

const OPTIONS = { concurrent: true, timeout: 300_000 };

/** Ends the four hours for which graphile-worker leaves the jobs of an earlier worker locked. */
async function unlockJobs(scene: QueueScene): Promise<void> {
  await scene.query(
    'SELECT graphile_worker.force_unlock_workers(array_agg(locked_by)) FROM graphile_worker.jobs',
  );
}

/** Waits until only `count` jobs are left, so that no running one gets unlocked. */
const untilLeft = (scene: QueueScene, count: number) =>
  scene.until(`${count} jobs are left`, async () => (await scene.call('counts')).open <= count);

describe.skipIf(!havePostgres() || !haveRedis())(
  'other queues (docs/reference/schedulers.md)',
  OPTIONS,
  () => {
    beforeAll(() => void installed(OTHER_PACKAGES), 600_000);

    it('C8: pg-boss loses no job in a deployment with a backlog', async (test) => {
      const scene = await new QueueScene(pgBossWorker(), test).start();
      const old = await deployment(scene);
      expect(await scene.outcome()).toEqual(allDone(JOBS));
      expect(old.exit).toBe(0);
    });

    it('C8: graphile-worker loses no job in a deployment, although some may stay locked', async (test) => {
      const scene = await new QueueScene(graphileWorker(), test).start();
      const old = await deployment(scene);
      await untilLeft(scene, 1);
      await unlockJobs(scene);
      expect(await scene.outcome()).toEqual(allDone(JOBS));
      expect(old.exit).toBe(0);
    });

    const withExistingQueue = () =>
      changed(pgBossWorker(), {
        "await boss.createQueue('accounts', {": `await boss.createQueue('accounts');
        await boss.${advised(/or to `(\w+)` if the queue already exists/)}('accounts', {`,
      });

    it.for([
      ['pg-boss', pgBossWorker],
      ['a queue of pg-boss that already existed', withExistingQueue],
      ['graphile-worker', graphileWorker],
    ])("%s loses no job when the locks' database restarts", async ([, program], test) => {
      const scene = await new QueueScene(program(), test).start({ separateLocks: true });
      await restart(scene);
      expect(await scene.outcome()).toEqual(allDone(JOBS));
    });

    it('O2: a restart of its own Postgres crashes graphile-worker, whose jobs stay locked and then credit nothing twice', async (test) => {
      const scene = await new QueueScene(graphileWorker(), test).start({ ownServer: true });
      const crashed = await startBusyWorker(scene);
      await scene.lockServer.kill();
      scene.provider.set('works');
      await expect.poll(() => crashed.exit, { timeout: 100_000 }).toBe(1);
      await scene.stopWorker(crashed, 'SIGKILL');
      await scene.lockServer.start();
      await scene.startWorker();
      await untilLeft(scene, 5);
      expect(await scene.call('counts')).toEqual({ open: 5, active: 5, failed: 0 });
      await unlockJobs(scene);
      // The provider has accepted the receipts that were being sent, but their results couldn't be recorded.
      expect(await scene.outcome()).toEqual({ ...allDone(JOBS), repeated: expect.any(Array) });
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
      await untilLeft(scene, 5);
      await unlockJobs(scene);
      expect(await scene.outcome()).toEqual(allDone(JOBS));
    });
  },
);
