import { ok } from 'node:assert/strict';
import { inspect } from 'node:util';
import type { Lease } from '../../leases/lease.ts';
import type { FenceClient } from './subject.ts';
import {
  expectRetryable,
  type FenceCheck,
  hasCode,
  increment,
  type Outcome,
  outcomeOf,
  retrying,
  type Trial,
  transact,
  wait,
  withTimeout,
} from './trial.ts';

export const SHORT_TTL_MS = 3000;

/** Runs `callback` in a fenced transaction of `client`. */
type Fenced = (lease: Lease, client: FenceClient, callback: (tx: unknown) => Promise<unknown>) => unknown;

/**
 * Pauses a holder inside its transaction, lets the next one write, and resumes the first.
 *
 * @returns the outcome of the paused holder's call
 */
export async function overtakeStoppedHolder(trial: Trial, fenced: Fenced): Promise<Outcome> {
  const [{ client: older, proxy }, newer] = [await trial.clientBehindProxy(), await trial.client()];
  await transact(await trial.lease(6n), newer.db, (tx) => newer.write(tx, 0));
  const [gate, stale, current] = [
    trial.gate(),
    await trial.lease(7n, undefined, SHORT_TTL_MS),
    await trial.lease(8n),
  ];
  const first = outcomeOf(() =>
    fenced(stale, older, async (tx) => {
      await older.write(tx, 100);
      const resumed = gate.pass();
      proxy.stopClient(resumed);
      await resumed;
      // Imitate a careless callback that retries. By then, its library may have reconnected.
      await outcomeOf(() => older.write(tx, 666));
      return older.write(tx, 666);
    }),
  );
  await gate.reachedBy(first);
  await withTimeout(retrying(() => transact(current, newer.db, (tx) => increment(newer, tx))));
  gate.open();
  const outcome = await withTimeout(first);
  await trial.expectValue(1, 'The paused holder was able to commit its write');
  return outcome;
}

/** Cuts the connection in the middle of the callback. @returns the client, and the value that is stored afterwards */
export async function disconnectDuringCallback(
  trial: Trial,
): Promise<{ client: FenceClient; value: number }> {
  const [{ client, proxy }, lease] = [await trial.clientBehindProxy(), await trial.lease(7n)];
  const outcome = await withTimeout(
    outcomeOf(() =>
      transact(lease, client.db, async (tx) => {
        await client.write(tx, 100);
        proxy.cut();
        // The client needs several turns of the event loop to notice the cut. After a stall, one long timer would fire first.
        for (let turn = 0; turn < 10; turn += 1) await wait(20);
        return client.write(tx, 1);
      }),
    ),
  );
  if (outcome.failed) expectRetryable(outcome);
  const value = outcome.failed ? 0 : 1;
  await trial.expectValue(value, `The call ended with ${inspect(outcome)}`);
  return { client, value };
}

/** Checks a client whose connection stalls or breaks. */
export const networkChecks: readonly FenceCheck[] = [
  {
    name: 'L1, S7: a holder that is stopped inside its transaction blocks the next only for a while, and writes nothing',
    needs: ['server'],
    async run(trial) {
      expectRetryable(
        await overtakeStoppedHolder(trial, (lease, client, callback) => transact(lease, client.db, callback)),
      );
    },
  },
  {
    name: 'C5: if the answer to the commit is lost, the call succeeds or throws WriteUnknownError, and has written once',
    needs: ['server'],
    async run(trial) {
      const [{ client, proxy }, lease] = [await trial.clientBehindProxy(), await trial.lease(7n)];
      proxy.dropResponse(async () => (await trial.subject.value()) !== 0);
      const outcome = await withTimeout(
        outcomeOf(() => transact(lease, client.db, (tx) => increment(client, tx))),
      );
      ok(
        !proxy.isArmed,
        `The test could not drop the response to the commit, because its proxy never saw one. The call ended with ${inspect(outcome)}`,
      );
      ok(
        !outcome.failed || hasCode(outcome, 'PAWL_WRITE_UNKNOWN'),
        `Expected success or PAWL_WRITE_UNKNOWN, but got ${inspect(outcome)}`,
      );
      await trial.expectValue(1, 'The callback should have written exactly once');
    },
  },
  {
    name: 'C5: if the connection breaks during the work, the error is retryable, and the next call works',
    needs: ['server', 'reconnection'],
    async run(trial) {
      const [{ client, value }, lease] = [await disconnectDuringCallback(trial), await trial.lease(8n)];
      await withTimeout(retrying(() => transact(lease, client.db, (tx) => increment(client, tx))));
      await trial.expectValue(value + 1, 'The next transaction did not commit the right value');
    },
  },
];
