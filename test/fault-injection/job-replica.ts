/**
 * One instance of an application with a scheduled job, in its own process. Its argument is the task as JSON. It notifies its
 * parent process each time it starts the job.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Pool } from 'pg';
import { connect } from '../../src/client/connect.ts';
import { isPawlError } from '../../src/errors/index.ts';
import type { ReplicaTask } from './jobs.ts';

const { address, firstTickMs, intervalMs, ticks, ttlMs, workMs }: ReplicaTask = JSON.parse(
  process.argv[2] ?? '{}',
);
const pool = new Pool({ connectionString: address });
pool.on('error', () => {});
const pawl = await connect(pool);

/** Runs the job for one tick, and retries until some instance has finished it, so that the next tick doesn't start too early. */
async function finish(tick: number): Promise<void> {
  for (;;) {
    try {
      await pawl.oncePer(
        'report',
        { exactly: tick },
        async (lease) => {
          process.send?.(tick);
          await sleep(workMs);
          await lease.transaction(pool, async (tx) => {
            const { rowCount } = await tx.query('INSERT INTO done VALUES ($1) ON CONFLICT DO NOTHING', [
              tick,
            ]);
            if (rowCount === 1) await tx.query('INSERT INTO effect VALUES ($1)', [tick]);
          });
        },
        { takeOver: true, ttlMs },
      );
      return;
    } catch (error) {
      // This process was stopped for too long. So it lost its lease, or the fence or the database refused its write.
      if (!isPawlError(error) && !(error instanceof Error && 'code' in error)) throw error;
      await sleep(10);
    }
  }
}

for (let i = 0; i < ticks; i += 1) {
  const tick = firstTickMs + i * intervalMs;
  await sleep(Math.max(0, tick - Date.now()));
  await finish(tick);
}
await pawl.close();
await pool.end();
process.disconnect?.();
