import { has } from '../adapters/adapter.ts';
import { checkResource, textOf } from '../database/resource-name.ts';
import { describeArgument } from '../errors/describe.ts';
import { FenceUsageError } from '../errors/fence-errors.ts';
import { checkFenceOptions } from '../errors/unknown-option.ts';
import { missingPartOf } from './missing-parts.ts';
import type { OnceStore } from './store.ts';
import { traitsOf } from './traits.ts';

/** Options for `once`. */
export interface OnceOptions {
  /**
   * What to do if an earlier call with this key crashed before it recorded its result, so that nobody knows whether the
   * operation happened.
   *
   * - `repeat` runs the operation again. It happens at least once, and perhaps twice.
   * - `refuse` throws OnceUnfinishedError, so that a person can find out. The operation happens at most once, and perhaps
   *   never.
   */
  readonly onCrash: 'repeat' | 'refuse';
  /**
   * A fixed limit in ms, after which the run is treated as crashed even if its process is alive. Pawl doesn't stop the operation.
   * The limit includes any time that the database takes to record the start and the result. Set it if the operation blocks the
   * event loop for a minute or more, or if a hung one must free its key. `'repeat'` requires it on a single connection. Default: none,
   * so Pawl renews the run until it ends, and treats it as crashed when its process has been silent for 90 seconds.
   */
  readonly runMs?: number | undefined;
  /** How long to keep the result, in ms. After that, a call with the same key runs the operation again. Default: forever. */
  readonly keepMs?: number | undefined;
  /**
   * Called with the error if the operation throws. Return true if that error proves that nothing happened, so the next call can
   * run the operation (unless an earlier attempt has an unknown outcome). If you return false, the run is treated as crashed.
   * It isn't called for the failure of an item in a returned array, because the other items may have happened.
   */
  readonly didNothing?: ((error: unknown) => boolean) | undefined;
  /**
   * Accepts a key that seems to be built from a missing value, such as `charge-undefined`, `charge-` or `charge:{}`. Set this if your keys contain free text
   * or optional parts. Default: false.
   */
  readonly allowAnyKey?: boolean | undefined;
  /**
   * The data that the operation depends on, such as `{ amount, currency }`. A call with the same key and another input throws
   * OnceMismatchError. Only a hash is stored. Leave out anything that differs in a retry, and keep its shape in later versions.
   */
  readonly input?: unknown;
  /** How long to wait for the result if another call with this key is running, in ms. Default: 0. */
  readonly waitMs?: number | undefined;
  /**
   * Called at most once, if the result isn't recorded after 5 seconds, can't be recorded, or differs from the one that the key
   * already has. Log both arguments immediately, because Pawl doesn't await this function. `json` is empty for `undefined`.
   * Default: a warning that has the key, but not the result.
   */
  readonly onUnrecorded?: ((key: string, json: string) => void) | undefined;
}

export function checkArguments(store: unknown, key: unknown, operation: unknown): void {
  const misuse = (problem: string) =>
    new FenceUsageError(textOf(key), `${problem}. The order is once(store, key, operation, options).`);
  if (!has(store, 'begin', 'finish'))
    throw misuse('The first argument of once must be a store, such as onceStore(url)');
  if (typeof key !== 'string' || key === '')
    throw misuse(
      `The second argument of once must be its key, a non-empty string such as "charge:42", but was ${describeArgument(key)}`,
    );
  if (typeof operation !== 'function')
    throw misuse(
      'The third argument of once must be a function that performs your operation, such as () => send(mail)',
    );
}

/** @throws FenceUsageError if a living operation would be repeated, just because its store can't renew it */
export function checkRenewable(store: OnceStore, key: string, { onCrash, runMs }: OnceOptions): void {
  if (onCrash !== 'repeat' || runMs !== undefined || traitsOf(store)?.cannotRenew !== true) return;
  throw new FenceUsageError(
    key,
    "With onCrash: 'repeat', once needs a runMs on this store. It can't renew a run on a single connection, a pool of one or a wrapper such as { query }, so a slow operation would count as crashed and run twice. " +
      'Nothing has run. Pass a runMs that is well above the longest time that the operation can take, or move to onceStore(url) as docs/reference/once.md#move-once-to-a-separate-pool explains.',
  );
}

export function checkOnceOptions(key: string, options: OnceOptions): void {
  checkResource(key);
  checkFenceOptions(key, options ?? {}, {
    onCrash: 1,
    runMs: 1,
    keepMs: 1,
    didNothing: 'function',
    allowAnyKey: 'boolean',
    input: 1,
    waitMs: 1,
    onUnrecorded: 'function',
  });
  const missing = options?.allowAnyKey === true ? undefined : missingPartOf(key);
  if (missing !== undefined)
    throw new FenceUsageError(
      key,
      `This key of once ${missing}, so different operations would share it, and get each other's results. Nothing has run. ` +
        'Check the values that you build it from. If the key is right, pass { allowAnyKey: true } instead of changing it, because old operations run again under a new key.',
    );
  const isMs = (value: unknown) => value === undefined || (Number.isSafeInteger(value) && Number(value) > 0);
  if (options?.onCrash !== 'repeat' && options?.onCrash !== 'refuse') {
    throw new FenceUsageError(
      key,
      `once needs an onCrash option${options?.onCrash === undefined ? '' : ` other than ${describeArgument(options.onCrash)}`}. ` +
        "Pass { onCrash: 'repeat' } if the operation is safe to run again after a crash, or { onCrash: 'refuse' } if it isn't.",
    );
  }
  if (options.waitMs !== 0 && !isMs(options.waitMs))
    throw new FenceUsageError(
      key,
      `The waitMs option of once must be a whole number of ms, at least 0, but was ${describeArgument(options.waitMs)}.`,
    );
  if (isMs(options.runMs) && isMs(options.keepMs)) return;
  throw new FenceUsageError(key, 'runMs and keepMs must be whole numbers of ms, at least 1.');
}
