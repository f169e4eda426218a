import { databaseError } from '../../adapters/errors.ts';
import {
  SPARE_LIMIT_MS,
  type SqlHandle,
  type SqlStatements,
  type SqlTransaction,
} from '../../adapters/sql.ts';
import { systemClock, within } from '../../runtime/clock.ts';
import { ownWrite } from '../own-write.ts';
import { firstText } from '../sql.ts';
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
/** Tells servers apart, because each numbers its own connections. Only MySQL reads the comment. */
const SERVER = "CRC32(CONCAT_WS(' ', @@hostname, @@port, @@server_id /*!80000 , @@server_uuid */))";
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
  const kills: Promise<unknown>[] = [];
  /** The library gives back the connection after this, so no `KILL` may come later. */
  const reset = async (send: (text: string) => PromiseLike<unknown>) => {
    isRunning = false;
    if (kills.length > 0) {
      await within(systemClock, SPARE_LIMIT_MS, Promise.allSettled(kills));
      // A `KILL QUERY` may have hit the rollback, or may still hit the next statement.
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
        onPool: (use) => ownWrite(resource, handle, (other) => use((text) => other.change(text))),
      };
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
