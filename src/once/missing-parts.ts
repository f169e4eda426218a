import { missingValueIn } from '../runtime/suspicious-names.ts';

/*
 * If a key is built from values that are missing, different operations share it. That silently skips all but the first, while a
 * shared lock only makes them wait. So the keys of `once` have stricter rules than the names of locks.
 */

/** What `JSON.stringify` makes of missing values, as a whole part of the key. The `{}` in `{"id":7,"options":{}}` is none. */
const EMPTY_JSON =
  /(?<=^|[:_/.| -])(?:\{\}|\[\]|\[null(?:,null)*\]|\{"[^"]*":null(?:,"[^"]*":null)*\})(?=$|[:_/.| -])/;
/** What `join` and an empty string make of a missing last value. No random ID ends in one of these. */
const EMPTY_END = /[:|]$/;
/** A public or private IPv6 network, such as `2001:db8:1:2::` or `fd00::`, also ends in a colon. */
const IPV6_NETWORK = /(?<![\da-z])(?:[2f][\da-f]{3}(?::[\da-f]{1,4}){1,6}|f[c-e][\da-f]{2})::$/i;
const WORD = '[a-z]{2,14}';
const PART = `(?:${WORD}|\\d+|[\\da-f]{8}(?:-[\\da-f]{4}){3}-[\\da-f]{12})`;
/**
 * A random ID can end in `-`, `_` or `-null`. So those only count if all that comes before them, up to a colon, is lower-case words,
 * numbers and UUIDs, as in `shop-12-ship-`. After a number, as in `order-12-`, what is missing is probably an optional suffix.
 */
const LABEL_WITHOUT_VALUE = `^(?:${PART}[_./-]){0,8}(?:${WORD}[_-]+|${PART}[_-](null|NaN))$`;

/** Says which part of a key seems to come from a missing value, in words that can follow "This key". */
export function missingPartOf(key: string): string | undefined {
  const found = missingValueIn(key) ?? EMPTY_JSON.exec(key)?.[0];
  if (found !== undefined) return `contains "${found}"`;
  const end = /(?:[_-]|null|NaN)$/.test(key)
    ? new RegExp(LABEL_WITHOUT_VALUE).exec(key.slice(key.lastIndexOf(':') + 1))
    : null;
  if (end?.[1] !== undefined) return `contains "${end[1]}"`;
  // Free text can end in `-` or `_`, as in `welcome:anna_`. So those only count if the key is built with that separator, or if their
  // part has an ID in it.
  const endsInSeparator = end !== null && (/[:|_-]/.exec(key)?.[0] === key.at(-1) || /\d/.test(end[0]));
  return endsInSeparator || (EMPTY_END.test(key) && !IPV6_NETWORK.test(key))
    ? `ends in "${key.at(-1)}", as if its last part were empty`
    : undefined;
}
