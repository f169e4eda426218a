import { databaseError } from '../../adapters/errors.ts';
import type { SqlHandle, SqlStatements, SqlTransaction } from '../../adapters/sql.ts';
import { systemClock } from '../../runtime/clock.ts';
import { ownWrite } from '../own-write.ts';
import { firstText, firstToken } from '../sql.ts';
import type { Steps } from '../sql-transaction.ts';
import { endedEarly } from '../statement-guard.ts';
import { NO_SUCH_SAVEPOINT } from './client.ts';

const NOT_PREPARABLE = 1295;
/** A savepoint ends with its transaction, so its release shows that this transaction is open. */
const SAVEPOINT = 'SAVEPOINT pawl_fence';
/*
 * MySQL has no idle limit for one transaction, only for the connection. The connection's own limit waits in a variable, and comes
 * back after the commit. Before the commit, a holder could stop without a limit. `@pawl_transaction` tells the transaction from
 * the connection's others, for guards on a server that does not.
 */
const OWN_LIMIT = 'CAST(COALESCE(@pawl_wait_timeout, @@wait_timeout) AS UNSIGNED)';
const RESET = `SET wait_timeout = ${OWN_LIMIT}, @pawl_wait_timeout = NULL, @pawl_transaction = NULL`;
/** After this time, the server may have ended the idle transaction. It is half of the shortest limit. */
const SURELY_ALIVE_MS = 500;

/** What the fence has learnt of its clients. */
export interface Known {
  /** False for a client that prepares every statement, because MySQL cannot prepare SAVEPOINT. */
  hasSavepoints: boolean;
}

/**
 * What MySQL needs around the check of one fenced transaction. If the adapter sees the server's state in each answer, ordinary
 * statements need no savepoint.
 */
export function stepsAround(
  resource: string,
  handle: SqlHandle,
  idleMs: number,
  known: Known,
  check: (inside: SqlTransaction) => Promise<void>,
): Omit<Steps, 'wouldWait' | 'isFatal'> {
  const startMs = systemClock.sinceBootMs();
  let mark: (() => Promise<void>) | undefined;
  let isMarked = false;
  let isRunning = true;
  let killing: Promise<unknown> | undefined;
  return {
    async interruption(inside) {
      const id = firstToken(resource, await inside.rows('SELECT CAST(CONNECTION_ID() AS CHAR) AS id'));
      // By the time that the pool has a free connection, the transaction's own may serve somebody else.
      return () =>
        ownWrite(resource, handle, async (other) => {
          killing = isRunning ? other.change(`KILL QUERY ${id}`) : undefined;
          await killing;
        });
    },
    async check(inside) {
      const limit = `CAST(LEAST(${OWN_LIMIT}, ${Math.ceil(idleMs / 1000)}) AS UNSIGNED)`;
      await inside.change(
        `SET @pawl_wait_timeout = ${OWN_LIMIT}, wait_timeout = ${limit}, @pawl_transaction = UUID()`,
      );
      await check(inside);
      mark = async () => {
        if (isMarked || !known.hasSavepoints) return;
        try {
          await inside.change(SAVEPOINT);
          isMarked = true;
        } catch (error) {
          if (databaseError(error).errno !== NOT_PREPARABLE) throw error;
          known.hasSavepoints = false;
        }
      };
      if (!inside.isWatched) await mark();
    },
    beforeUnusual: async () => mark?.(),
    async finish(inside, commit) {
      isRunning = false;
      // Either statement shows whether the connection has ended before the commit.
      if (isMarked) await release(resource, inside);
      else if (!inside.isWatched || systemClock.sinceBootMs() - startMs > SURELY_ALIVE_MS) {
        if (!(await isSameConnection(resource, inside))) throw endedEarly(resource);
      }
      if (inside.sendPast !== undefined) return;
      // The library gives back the connection right after its own commit, which leaves no time for the reset.
      await commit.answerTo(inside.change('COMMIT'));
      // If this fails, the connection is broken, and the transaction is still committed.
      await inside.change(RESET).catch(() => {});
    },
    async abandon(inside) {
      isRunning = false;
      await killing?.catch(() => {});
      if (inside.sendPast === undefined) await inside.change('ROLLBACK').finally(() => inside.change(RESET));
    },
    afterEnd: (send) => send(RESET),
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
