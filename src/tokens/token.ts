/**
 * A fencing token, which is an integer that increases each time a lock is acquired. The resource that the lock protects rejects a
 * write if it has already seen a higher token. Tokens range from 1 to {@link MAX_TOKEN}, and appear as decimal strings in JSON.
 * They get longer over time, so store and compare them as 64-bit integers, never as text.
 *
 * In a semaphore, each slot (permit) has its own series of tokens.
 */
export type Token = bigint;

/** The highest possible token. It is the largest signed 64-bit integer, so that databases can store it. */
export const MAX_TOKEN: Token = 2n ** 63n - 1n;

/** Whether `value` is a token: a `bigint` from 1 to {@link MAX_TOKEN}. */
export function isToken(value: unknown): value is Token {
  return typeof value === 'bigint' && value >= 1n && value <= MAX_TOKEN;
}

/**
 * Parses a token from its JSON form.
 *
 * @param text a decimal string such as `"42"`, without a sign, leading zeros or whitespace.
 * @returns the token, or `undefined` if `text` isn't a valid token.
 */
export function parseToken(text: unknown): Token | undefined {
  if (typeof text !== 'string' || !/^[1-9][0-9]{0,18}$/.test(text)) return undefined;
  const token = BigInt(text);
  return isToken(token) ? token : undefined;
}

/** Whether a name is that of a permit's resource, such as `permit 1 of pool`. Its tokens come from the semaphore, not from a lock. */
export function isPermitResource(name: string): boolean {
  return /^permit (0|[1-9]\d*) of ./s.test(name);
}
