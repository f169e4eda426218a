import type { Token } from '../tokens/token.ts';
import { StaleTokenError } from './errors.ts';

/** A lease with this method hears of each write that a fence refuses. The symbol is the same in every copy of Pawl. */
export const ON_REFUSED: unique symbol = Symbol.for('pawl.onRefused');

/** Makes the error for a refused token, and tells the lease that carried it. Every fence refuses through this function. */
export function staleToken(resource: string, bearer: unknown, token: Token, highest: Token): StaleTokenError {
  const error = new StaleTokenError(resource, token, highest);
  if (typeof bearer === 'object' && bearer !== null && ON_REFUSED in bearer) {
    const tell = bearer[ON_REFUSED];
    if (typeof tell === 'function') tell.call(bearer, error);
  }
  return error;
}
