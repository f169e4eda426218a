import type { LockClient } from './contestant.ts';
import { connectPostgres } from './postgres-pool.ts';

const CREATE = `SELECT pg_advisory_xact_lock(0);
  CREATE TABLE IF NOT EXISTS bare (name text PRIMARY KEY, token bigserial)`;
const ACQUIRE = 'INSERT INTO bare (name) SELECT unnest($1::text[]) RETURNING token';
const RELEASE = `DELETE FROM bare WHERE name = ANY ($1) RETURNING set_config('synchronous_commit', 'off', true)`;

/**
 * The least work that a lock with stored tokens can do in Postgres. It shows an upper limit for Pawl's speed. An acquire inserts
 * one row and waits for the flush. A release deletes the row and does not wait. There are no sessions, queues or timeouts.
 */
export async function barePostgres(port: number): Promise<LockClient> {
  const pool = connectPostgres(port, 1);
  await pool.query(CREATE);
  /** As in Pawl, calls that arrive together share one statement. */
  const batched = (name: string, text: string) => {
    const locks: string[] = [];
    let answer: Promise<unknown>;
    return (lock: string) => {
      if (locks.push(lock) === 1)
        answer = Promise.resolve().then(() => pool.query({ name, text, values: [locks.splice(0)] }));
      return answer;
    };
  };
  const [acquire, release] = [batched('acquire', ACQUIRE), batched('release', RELEASE)];
  return {
    acquire: async (lock) => {
      await acquire(lock);
      return () => release(lock);
    },
    close: () => pool.end(),
  };
}
