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
  return end !== null || EMPTY_END.test(key)
    ? `ends in "${key.at(-1)}", as if its last part were empty`
    : undefined;
}
