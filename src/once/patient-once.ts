import { has } from '../adapters/adapter.ts';
import { describeArgument } from '../errors/describe.ts';
import { FenceUsageError } from '../errors/fence-errors.ts';
import { checkFenceOptions } from '../errors/unknown-option.ts';
import { systemClock, turnIfBlocked } from '../runtime/clock.ts';
import {
  checkArguments,
  DEFAULT_RUN_MS,
  type OnceOptions,
  type OnceRun,
  readOnceOptions,
  runOnce,
  sharedUnusedRuns,
} from './once.ts';
import { finishPatiently } from './patient-finish.ts';
import type { Recorded } from './recorded.ts';
import type { OnceStore } from './store.ts';

const DEFAULT_WAIT_MS = 120_000;
/** Allows for a slow start, and for attempts that hang until the pool's timeouts end them. */
const RUN_MARGIN_MS = 300_000;
const OPTIONS = {
  onCrash: 1,
  runMs: 1,
  keepMs: 1,
  didNothing: 1,
  allowAnyKey: 1,
  waitMs: 1,
  signal: 1,
  onUnrecorded: 1,
};

/** Options for `patientOnce`. */
export interface PatientOnceOptions extends OnceOptions {
  /**
   * How long the operation itself may take, in ms. Pawl adds `waitMs` and five minutes before it treats the run as crashed.
   * Default: 60,000.
   */
  readonly runMs?: number | undefined;
  /**
   * How long to keep trying to record the result after `once` would have given up, in ms, but never past `keepMs`. Attempts that
   * hang count too, so two that each last a minute use up the default. Default: 120,000.
   */
  readonly waitMs?: number | undefined;
  /**
   * Ends the wait of `waitMs` within a second, for example in a shutdown. It doesn't stop the operation, the retries that `once`
   * would make, or an attempt that hangs.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called at most once, if the result isn't recorded after 5 seconds or when `once` would have given up. Log both arguments
   * immediately, because Pawl doesn't await this function, and ignores its errors. `json` is empty for `undefined`. A result that
   * has no JSON form isn't passed here, but only in the error's `value`.
   */
  readonly onUnrecorded: (key: string, json: string) => void;
}

/**
 * Like `once`, but keeps trying to record the result through a failover of the database. Use it if your provider has no
 * idempotency keys. It never retries the start or the operation. After a crash, the key counts as running for eight minutes by
 * default, instead of one.
 *
 * Give the store a separate pool with timeouts, as in docs/tasks/once.md. If the store is on a single connection, this
 * function warns and doesn't wait, because a retry could hide the rollback of your transaction. If a MySQL pool stays connected
 * to an old primary that is now read-only, every attempt fails.
 *
 * @throws the errors of `once`; OnceUnrecordedError also if the key got a different result in the meantime, in which case the
 *   operation may have happened twice
 */
export async function patientOnce<T>(
  store: OnceStore,
  key: string,
  operation: (run: OnceRun) => T | Promise<T>,
  options: PatientOnceOptions,
): Promise<Recorded<T>> {
  checkArguments('patientOnce', store, key, operation);
  checkPatientOptions(key, options ?? {});
  const { onCrash, runMs = DEFAULT_RUN_MS, keepMs, didNothing, allowAnyKey } = options;
  const { waitMs = DEFAULT_WAIT_MS, signal, onUnrecorded } = options;
  const onceOptions = {
    ...readOnceOptions('patientOnce', key, { onCrash, runMs, keepMs, didNothing, allowAnyKey }),
    runMs: Math.min(runMs + waitMs + RUN_MARGIN_MS, Number.MAX_SAFE_INTEGER),
  };
  return runOnce(sharedUnusedRuns(), store, key, operation, onceOptions, (text) =>
    finishPatiently(systemClock, store, key, text, { keepMs, waitMs, signal, onUnrecorded }),
  ).finally(turnIfBlocked);
}

function checkPatientOptions(key: string, options: PatientOnceOptions): void {
  checkFenceOptions(key, options, OPTIONS);
  const { waitMs, signal, onUnrecorded } = options;
  if (typeof onUnrecorded !== 'function')
    throw new FenceUsageError(
      key,
      "patientOnce needs an onUnrecorded option, so that a shutdown can't lose the result. Pass a function that logs it, such as (key, json) => console.error(key, json).",
    );
  if (waitMs !== undefined && !(Number.isSafeInteger(waitMs) && waitMs >= 0))
    throw new FenceUsageError(
      key,
      `The waitMs option of patientOnce must be a whole number of ms, at least 0, but was ${describeArgument(waitMs)}.`,
    );
  if (signal !== undefined && !has(signal, 'addEventListener'))
    throw new FenceUsageError(
      key,
      `The signal option of patientOnce must be an AbortSignal, such as controller.signal, but was ${describeArgument(signal)}.`,
    );
}
