import { MAX_HOLDERS } from '../core/holders.ts';
import { nameProblem } from '../core/names.ts';
import { isObject } from '../core/record-shapes.ts';
import type { Owner } from '../core/records.ts';
import type { Engine, EngineGuarantees } from '../engines/engine.ts';
import { describeArgument } from '../errors/describe.ts';
import { InvalidArgumentError, TtlTooShortError } from '../errors/index.ts';
import { invalidArgument } from '../errors/invalid-argument.ts';
import { withMessage } from '../errors/restate.ts';
import { isPermitResource } from '../tokens/token.ts';

/** Checks of arguments. Client and server both use them. */

/** Longest TTL, wait and lock-delay, in ms: 30 days. */
export const MAX_MS = 30 * 24 * 3_600_000;
/** The longest `everyMs` and `overdueAfterMs`: 1,000 days. */
export const MAX_INTERVAL_MS = 1000 * 24 * 3_600_000;
/** The last time that a `Date` can hold, in ms since 1970. */
export const LAST_DATE_MS = 8.64e15;
/** The maximum number of locks in one acquire. */
export const MAX_LOCKS = 64;
/** The maximum number of locks in one response to `list`. */
export const MAX_PAGE_SIZE = 100;
/** The longest page of a list of locks, in characters of JSON. */
export const MAX_PAGE_LENGTH = 512 * 1024;
/** The maximum size of `owner` as JSON, in bytes. The store keeps the owner together with each lock. */
export const MAX_OWNER_BYTES = 1024;

/** @throws InvalidArgumentError unless `name` is well-formed Unicode of 1 to 512 bytes. */
export function checkName(name: unknown, parameter = 'name'): asserts name is string {
  const problem = nameProblem(name);
  if (problem === undefined) return;
  throw new InvalidArgumentError(parameter, `a string of 1 to 512 bytes of UTF-8 (it ${problem})`, name);
}

/**
 * Rejects names like `permit 1 of pool`, because such a lock would share its fence with a semaphore's permit.
 * @throws InvalidArgumentError
 */
export function checkNotPermit(name: string): void {
  if (!isPermitResource(name)) return;
  throw new InvalidArgumentError(
    'name',
    'different from the form "permit 1 of pool", which Pawl reserves for semaphores',
    name,
  );
}

/** Whether `value` is a whole number from `min` to `max`. */
export function isWhole(value: unknown, min: number, max: number): boolean {
  return Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max;
}

/** @throws InvalidArgumentError unless `value` is a whole number from `min` to `max`. */
export function checkWhole(
  parameter: string,
  value: unknown,
  min: number,
  max = Number.POSITIVE_INFINITY,
): void {
  if (isWhole(value, min, max)) return;
  const range = max === Number.POSITIVE_INFINITY ? `, at least ${min}` : ` from ${min} to ${max}`;
  throw new InvalidArgumentError(parameter, `a whole number${range}`, value);
}

/** @throws InvalidArgumentError unless `value` is `true` or `false`. */
export function checkFlag(parameter: string, value: unknown): asserts value is boolean {
  if (typeof value !== 'boolean') throw new InvalidArgumentError(parameter, 'true or false', value);
}

/** @throws InvalidArgumentError unless `engine` looks like an engine. */
export function checkEngine(engine: Engine): void {
  if (typeof engine?.commit === 'function') return;
  throw new InvalidArgumentError('engine', 'an engine, such as await sqliteEngine({ path })', engine);
}

/** @throws TtlTooShortError if the store does not support a session with this TTL. */
export function checkTtl(parameter: string, askedMs: number, { minTtlMs, engine }: EngineGuarantees): void {
  if (askedMs < minTtlMs) throw new TtlTooShortError(parameter, askedMs, minTtlMs, engine);
}

/** @throws InvalidArgumentError unless `value` is a whole number from `minMs` to `maxMs`. */
export function checkDuration(
  parameter: string,
  value: unknown,
  minMs: number,
  maxMs = MAX_MS,
): asserts value is number {
  if (isWhole(value, minMs, maxMs)) return;
  const max = maxMs === MAX_MS ? `${MAX_MS} (30 days)` : String(maxMs);
  const error = new InvalidArgumentError(parameter, `a whole number of ms from ${minMs} to ${max}`, value);
  if (typeof value !== 'string') throw error;
  throw withMessage(
    error,
    `${error.message} Pass a number instead of a string, such as 30000 for 30 seconds.`,
  );
}

/** @throws InvalidArgumentError unless `permits`, the size of a semaphore, is a whole number from 1 to {@link MAX_HOLDERS}. */
export function checkPermits(permits: unknown): asserts permits is number {
  if (typeof permits !== 'number')
    throw new InvalidArgumentError(
      'permits',
      'a number in the second argument, as in semaphore(name, 5)',
      permits,
    );
  checkWhole('permits', permits, 1, MAX_HOLDERS);
}

/**
 * Merges `owner` into `addTo`.
 *
 * @returns the merged owner.
 * @throws InvalidArgumentError if `owner` is not an object of strings, or if the merged owner is larger than {@link MAX_OWNER_BYTES}.
 */
export function checkOwner(owner: unknown, addTo?: Owner): Owner {
  if (owner === undefined) return addTo ?? {};
  if (!isObject(owner))
    throw new InvalidArgumentError(
      'owner',
      'an object whose values are strings, such as { "worker": "billing" }',
      owner,
    );
  const merged = addTo === undefined ? owner : { ...addTo, ...owner };
  // One UTF-16 unit needs at most six bytes in JSON. So most owners need no exact count.
  let maxBytes = 2;
  for (const key of Object.keys(merged)) {
    const value = merged[key];
    if (typeof value !== 'string')
      throw invalidArgument(
        'owner',
        `owner must be an object whose values are strings, but its ${describeArgument(key)} was ${describeArgument(value)}.`,
      );
    maxBytes += 6 + (key.length + value.length) * 6;
  }
  const bytes = maxBytes <= MAX_OWNER_BYTES ? maxBytes : Buffer.byteLength(JSON.stringify(merged));
  if (bytes > MAX_OWNER_BYTES) {
    throw new InvalidArgumentError(
      'owner',
      `at most ${MAX_OWNER_BYTES} bytes as JSON (it has ${bytes})`,
      owner,
    );
  }
  return merged as Owner;
}
