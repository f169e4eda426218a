import { parseToken } from '../../tokens/token.ts';
import type { Bearer } from '../bearer.ts';

/** The name of the request header that contains the token, signed or unsigned. */
export const FENCING_TOKEN = 'Fencing-Token';

/**
 * Reads the token from the request header. Your handler can then pass the token to the fence of its database.
 *
 * @returns an unsigned token as a bigint, any other text as it is, or `undefined` if there is no header. The text may be a signed
 *   token, which the fence must verify.
 */
export function bearerOf(header: string | readonly string[] | undefined): Bearer {
  if (header === undefined || header === '') return undefined;
  const text = typeof header === 'string' ? header : header.join(', ');
  return parseToken(text) ?? text;
}
