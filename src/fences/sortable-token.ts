import { MAX_TOKEN, parseToken, type Token } from '../tokens/token.ts';

/** The number of digits of the highest token. */
export const DIGITS = MAX_TOKEN.toString().length;

/** The token as a string of 19 digits. Such strings sort like numbers, and no driver rounds them. */
export function sortable(token: Token): string {
  return token.toString().padStart(DIGITS, '0');
}

/** `undefined` unless {@link sortable} made the value. */
export function parseSortable(value: unknown): Token | undefined {
  return typeof value === 'string' && value.length === DIGITS
    ? parseToken(value.replace(/^0+/, ''))
    : undefined;
}
