/**
 * A fencing token: an integer that increases with each grant of a lock. The resource refuses a write if it has seen a higher
 * token. A token is between 1 and {@link MAX_TOKEN}. In JSON it is a decimal string.
 *
 * In a semaphore, each slot (permit) has its own series of tokens.
 */
export type Token = bigint;

/** The highest token: the largest signed 64-bit integer, which databases can store. */
export const MAX_TOKEN: Token = 2n ** 63n - 1n;

/** Whether `value` is a token: a `bigint` from 1 to {@link MAX_TOKEN}. */
export function isToken(value: unknown): value is Token {
  return typeof value === 'bigint' && value >= 1n && value <= MAX_TOKEN;
}

/**
 * Reads a token from its JSON form.
 *
 * @param text a decimal string without sign, leading zero or white space, such as `"42"`.
 * @returns the token, or `undefined` if `text` is not one.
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
