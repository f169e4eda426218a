import { ok } from 'node:assert/strict';
import { inspect } from 'node:util';
import { handleOf } from '../../adapters/list.ts';
import type { SqlHandle } from '../../adapters/sql.ts';
import { runAndCommit } from '../../database/own-write.ts';
import { isPawlError } from '../../errors/index.ts';
import { mysqlFence } from '../../fences/mysql/fence.ts';
import { postgresFence } from '../../fences/postgres/fence.ts';
import type { Token } from '../../tokens/token.ts';
import { FaultyClient } from './faulty-client.ts';
import { disconnectDuringCallback } from './network-checks.ts';
import {
  expectRejection,
  type FenceCheck,
  outcomeOf,
  RESOURCE,
  type Trial,
  transact,
  withTimeout,
} from './trial.ts';

/** Returns `raise` for the Postgres and MySQL fences, which take the user's client with each call, or else `undefined`. */
function raiseOf(dialect: string): ((db: object, token: Token) => Promise<void>) | undefined {
  const fence = dialect === 'postgres' ? postgresFence() : dialect === 'mysql' ? mysqlFence() : undefined;
  return fence && ((db, token) => fence.raise(db as never, RESOURCE, token));
}

/**
 * Checks that the fence rejects each of these fake responses. It uses the healthy client first, so that the fence skips its
 * table setup later, and only the token check can notice the fault.
 */
async function rejectsResponses(trial: Trial, responses: readonly unknown[]): Promise<void> {
  const client = await trial.client();
  const faulty = new FaultyClient(client.db);
  const write = async (token: Token, value: number) =>
    transact(await trial.lease(token), faulty.db, (tx) => client.write(tx, value));
  const raise = raiseOf(faulty.dialect);
  await write(8n, 1);
  await raise?.(faulty.db, 8n);
  for (const response of responses) {
    faulty.mute = { response };
    for (const token of [7n, 8n, 9n]) {
      for (const call of [() => write(token, 666), ...(raise ? [() => raise(faulty.db, token)] : [])]) {
        const outcome = await withTimeout(outcomeOf(call));
        ok(
          outcome.failed && isPawlError(outcome.error),
          `When the client returns ${inspect(response)} for its queries, a call with token ${token} should throw a PawlError, but it ended with ${inspect(outcome)}`,
        );
      }
    }
  }
  await trial.expectValue(1, 'A write was committed even though its token could not be checked');
  faulty.mute = undefined;
  await write(9n, 2);
  await trial.expectValue(2, 'A write was lost after the client had recovered');
}

/** Checks that the fence only trusts real responses from the database, however the client misbehaves. */
export const clientChecks: readonly FenceCheck[] = [
  {
    name: 'S7: a client that sends nothing and answers nothing is refused, with every token',
    run: (trial) => rejectsResponses(trial, [undefined, [], {}]),
  },
  {
    name: 'S7: a client that answers null is refused, with every token',
    run: (trial) => rejectsResponses(trial, [null, [null], [{ token: null }]]),
  },
  {
    name: 'S8: on a connection without autocommit, a token is stored when the call returns',
    async run(trial) {
      const [client, lease] = [await trial.client(), await trial.lease(8n)];
      const handle = handleOf(client.db) as SqlHandle;
      // Only MySQL has this setting. The client is new, so its pool has one connection.
      if (handle.dialect === 'mysql')
        await runAndCommit(RESOURCE, handle, (sql) => sql.change('SET autocommit = 0'));
      await transact(lease, client.db, (tx) => client.write(tx, 1));
      await trial.expectValue(1, 'The transaction was not committed');
      await expectRejection('PAWL_STALE_TOKEN', () => trial.subject.raise(RESOURCE, 7n));
      const raise = raiseOf(handle.dialect);
      if (raise === undefined) return;
      await raise(client.db, 10n);
      await expectRejection('PAWL_STALE_TOKEN', () => trial.subject.raise(RESOURCE, 9n));
    },
  },
  {
    name: 'C5: if a client reconnects in the middle, the call fails, and says truthfully whether something was written',
    needs: ['server'],
    async run(trial) {
      const client = await trial.client();
      const faulty = new FaultyClient(client.db);
      // The other databases have no transaction that belongs to a connection, and their drivers reconnect by themselves.
      if (raiseOf(faulty.dialect) === undefined) return void (await disconnectDuringCallback(trial));
      await transact(await trial.lease(7n), faulty.db, (tx) => client.write(tx, 0));
      for (let step = 1; ; step += 1) {
        const [before, lease] = [await trial.subject.value(), await trial.lease(BigInt(7 + step))];
        let hasReconnected = true;
        faulty.reconnectsAfter = step;
        const outcome = await withTimeout(
          outcomeOf(() =>
            transact(lease, faulty.db, (tx) => {
              hasReconnected = faulty.reconnectsAfter <= 0;
              faulty.reconnectsAfter = Number.POSITIVE_INFINITY;
              return client.write(tx, step);
            }),
          ),
        );
        if (!hasReconnected)
          return ok(
            step > 1 && !outcome.failed,
            `Without a reconnection, the call should send its statements and succeed, but it ended with ${inspect(outcome)}`,
          );
        ok(
          outcome.failed && isPawlError(outcome.error),
          `The client reconnected after statement ${step}, so the call should throw a PawlError, but it ended with ${inspect(outcome)}`,
        );
        if (outcome.error.outcome === 'definite')
          await trial.expectValue(
            before,
            `The client reconnected after statement ${step}, and a write was committed despite the definite error "${outcome.error.message}"`,
          );
      }
    },
  },
];
