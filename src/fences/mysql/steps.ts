import { databaseError } from '../../adapters/errors.ts';
import {
  SPARE_TIMEOUT_MS,
  type SqlHandle,
  type SqlStatements,
  type SqlTransaction,
} from '../../adapters/sql.ts';
import { NO_SUCH_SAVEPOINT } from '../../database/mysql.ts';
import { runAndCommit } from '../../database/own-write.ts';
import { firstText } from '../../database/sql.ts';
import { systemClock, within } from '../../runtime/clock.ts';
import type { Steps } from '../sql-transaction.ts';
import { endedEarly } from '../statement-guard.ts';

const NOT_PREPARABLE = 1295;
/**
 * A savepoint disappears with its transaction, so releasing it before the commit proves that the transaction is still
 * open.
 */
const SAVEPOINT = 'SAVEPOINT pawl_fence';
/*
 * A holder that stalls inside its transaction would block the next holder, so we limit how long it may be idle. MySQL
 * only has such a limit for the whole connection, `wait_timeout`. We save the connection's own value in a variable and
 * restore it after the commit. Restoring it earlier would leave a moment in which the holder could stall without a
 * limit.
 *
 * `@pawl_transaction` identifies the transaction, for guards on a server that can't do that itself.
 */
const ORIGINAL_TIMEOUT = 'CAST(COALESCE(@pawl_wait_timeout, @@wait_timeout) AS UNSIGNED)';
const RESET = `SET wait_timeout = ${ORIGINAL_TIMEOUT}, @pawl_wait_timeout = NULL, @pawl_transaction = NULL`;
/**
 * Identifies the server. Connection ids are only unique per server, so after a failover, `KILL` could otherwise hit a
 * stranger. MySQL executes the versioned comment, and MariaDB, which has no `server_uuid`, ignores it.
 */
const SERVER = "CRC32(CONCAT_WS(' ', @@hostname, @@port, @@server_id /*!80000 , @@server_uuid */))";
/** The idle limit is at least one second, so the server can't have closed a transaction that is younger than this. */
const SURELY_ALIVE_MS = 500;

/** What the fence has learned about its clients. */
export interface ClientFeatures {
  /** False for a client that prepares every statement, because MySQL cannot prepare SAVEPOINT. */
  hasSavepoints: boolean;
}

/**
 * The statements that surround one fenced transaction in MySQL. They set and restore the idle limit, interrupt a
 * running statement, and verify before the commit that the transaction is still the one we checked.
 *
 * That last step matters because statements such as `CREATE TABLE` commit implicitly, and later writes would be
 * unfenced. If the adapter sees the transaction status in each response (`isWatched`), it notices that itself, and we
 * only set a savepoint before unusual statements. Otherwise we always set one.
 */
export function stepsAround(
  resource: string,
  handle: SqlHandle,
  idleMs: number,
  features: ClientFeatures,
  check: (inside: SqlTransaction) => Promise<void>,
): Omit<Steps, 'wouldWait' | 'isFatal'> {
  const startMs = systemClock.sinceBootMs();
  let setSavepoint: (() => Promise<void>) | undefined;
  let hasSavepoint = false;
  let isRunning = true;
  const kills: Promise<unknown>[] = [];
  /**
   * Restores the connection's settings. The library then returns it to the pool, so we first wait for any `KILL` in
   * flight, which could otherwise hit the connection's next user.
   */
  const reset = async (send: (text: string) => PromiseLike<unknown>) => {
    isRunning = false;
    if (kills.length > 0) {
      await within(systemClock, SPARE_TIMEOUT_MS, Promise.allSettled(kills));
      // A `KILL QUERY` may have interrupted the rollback, or may still be waiting for the next statement. `DO 0`
      // absorbs it, and then we roll back again.
      for (const text of ['DO 0', 'ROLLBACK']) await Promise.resolve(send(text)).catch(() => {});
    }
    return send(RESET);
  };
  return {
    async interruption(inside) {
      const rows = await inside.rows(`SELECT CONCAT(CONNECTION_ID(), ' ', ${SERVER}) AS id`);
      const [, id = 0, server = 0] = /^(\d+) (\d+)$/.exec(firstText(resource, rows) ?? '') ?? [];
      return {
        async send(run, isFinal) {
          if (isRunning)
            kills.push(run(`KILL ${isFinal ? 'CONNECTION' : 'QUERY'} IF(${SERVER} = ${server}, ${id}, 0)`));
          await kills.at(-1);
        },
        onPool: (use) => runAndCommit(resource, handle, (other) => use((text) => other.change(text))),
      };
    },
    async check(inside) {
      const limit = `CAST(LEAST(${ORIGINAL_TIMEOUT}, ${Math.ceil(idleMs / 1000)}) AS UNSIGNED)`;
      await inside.change(
        `SET @pawl_wait_timeout = ${ORIGINAL_TIMEOUT}, wait_timeout = ${limit}, @pawl_transaction = UUID()`,
      );
      await check(inside);
      setSavepoint = async () => {
        if (hasSavepoint || !features.hasSavepoints) return;
        try {
          await inside.change(SAVEPOINT);
          hasSavepoint = true;
        } catch (error) {
          if (databaseError(error).errno !== NOT_PREPARABLE) throw error;
          features.hasSavepoints = false;
        }
      };
      if (!inside.isWatched) await setSavepoint();
    },
    beforeUnusual: async () => setSavepoint?.(),
    async finish(inside, commit) {
      // If the connection was lost, find out before sending `COMMIT`. Afterwards we couldn't tell whether it had
      // committed.
      if (hasSavepoint) await release(resource, inside);
      else if (!inside.isWatched || systemClock.sinceBootMs() - startMs > SURELY_ALIVE_MS) {
        if (!(await isSameConnection(resource, inside))) throw endedEarly(resource);
      }
      if (inside.sendPast !== undefined) return;
      // This library returns the connection to the pool right after its own commit, so we commit first to have time for
      // the reset.
      await commit.awaitResponse(inside.change('COMMIT'));
      // If this fails, the connection is broken, and the transaction is still committed.
      await inside.change(RESET).catch(() => {});
    },
    async abandon(inside) {
      if (inside.sendPast === undefined)
        await inside.change('ROLLBACK').finally(() => reset((text) => inside.change(text)));
    },
    afterEnd: reset,
  };
}

/** Whether the statements still run on the connection on which the transaction began. */
export async function isSameConnection(resource: string, inside: SqlStatements): Promise<boolean> {
  const rows = await inside.rows("SELECT CONCAT('is ', @pawl_transaction IS NOT NULL) AS state");
  return firstText(resource, rows) === 'is 1';
}

async function release(resource: string, inside: SqlStatements): Promise<void> {
  await inside.change(`RELEASE ${SAVEPOINT}`).catch((error) => {
    throw databaseError(error).errno === NO_SUCH_SAVEPOINT ? endedEarly(resource, error) : error;
  });
}
