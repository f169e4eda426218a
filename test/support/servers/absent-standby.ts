import { setTimeout as sleep } from 'node:timers/promises';
import type { Pool } from 'pg';

/** Makes Postgres's commits wait for a standby that doesn't exist, or lets them continue. */
export async function requireAbsentStandby(admin: Pool, isRequired: boolean): Promise<void> {
  await admin.query(`ALTER SYSTEM SET synchronous_standby_names = '${isRequired ? 'absent' : ''}'`);
  await admin.query('SELECT pg_reload_conf()');
  // Commits only obey the setting once the checkpointer has read it, and even a CHECKPOINT can overtake that.
  while (isRequired && !(await doCommitsWait(admin))) await sleep(20);
}

/** Tries a commit that changes no table, and cancels it if it waits for a standby. */
async function doCommitsWait(admin: Pool): Promise<boolean> {
  const probe = "SELECT pg_logical_emit_message(true, 'probe', '')";
  const cancel =
    "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query = $1";
  const ended = admin.query(probe).then(() => true);
  let hasWaited = false;
  while (!(await Promise.race([ended, sleep(20, false)])))
    hasWaited ||= (await admin.query(cancel, [probe])).rowCount > 0;
  return hasWaited;
}
