/** The faults that every queue's worker has to survive. Each adds `JOBS` payments to the queue. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Replica } from '../examples/application.ts';
import { payments, type QueueScene } from './queue-scene.ts';

export const JOBS = 30;
/** Longer than half of the default TTL, so that the signals of leases abort. */
const RESTART_MS = 7000;

/** Starts a worker with a backlog. Four of its jobs are sending a receipt, and the fifth waits for the account of the fourth. */
export async function startBusyWorker(scene: QueueScene): Promise<Replica> {
  scene.provider.set('hangs');
  const worker = await scene.startWorker();
  await scene.call('add', payments(4));
  await scene.untilSending(4);
  await scene.call('add', [{ ...payments(1, 4)[0], accountId: 3 }]);
  await scene.until('the worker is full', async () => (await scene.call('counts')).active === 5);
  await scene.call('add', payments(JOBS - 5, 5));
  return worker;
}

/** Replaces a busy worker. One slow job keeps its drain going, while it has room for more. @returns the old worker */
export async function deployment(scene: QueueScene): Promise<Replica> {
  const old = await startBusyWorker(scene);
  const exited = scene.stopWorker(old, 'SIGTERM');
  await old.says('stopping');
  scene.provider.set('hangs', (key) => key === 'receipt-p0');
  await Promise.all([sleep(2000), scene.startWorker()]);
  scene.provider.set('works');
  await exited;
  return old;
}

/** Kills a busy worker inside `once`, before the provider has accepted its receipts. */
export async function crash(scene: QueueScene): Promise<void> {
  await scene.stopWorker(await startBusyWorker(scene), 'SIGKILL');
  await scene.until('the provider has lost its requests', () =>
    scene.provider.calls.every(({ state }) => state !== 'open'),
  );
  scene.provider.set('works');
  await scene.startWorker();
}

/** Restarts the locks' database under a busy worker. The scene needs `separateLocks`. */
export async function restart(scene: QueueScene): Promise<void> {
  await startBusyWorker(scene);
  await scene.lockServer.kill();
  scene.provider.set('works');
  await sleep(RESTART_MS);
  await scene.lockServer.start();
}
