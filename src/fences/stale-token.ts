import { StaleTokenError } from '../errors/fence-errors.ts';
import type { Token } from '../tokens/token.ts';

/** The method through which a fence notifies a lease of a rejected write. The symbol is the same in every copy of Pawl. */
export const ON_REJECTED: unique symbol = Symbol.for('pawl.onRefused');

/** A lease with this method asks its store whether it is still held. */
export const IS_HELD: unique symbol = Symbol.for('pawl.isHeld');

/** Asks a lease whether it is still held. Returns false for a plain token, or if the store doesn't respond. */
export async function isStillHeld(bearer: unknown): Promise<boolean> {
  const isHeld =
    typeof bearer === 'object' && bearer !== null && IS_HELD in bearer ? bearer[IS_HELD] : undefined;
  return typeof isHeld === 'function' && (await isHeld.call(bearer).catch(() => false));
}

/** Creates the error for a stale token, and notifies its lease. Every fence rejects stale tokens through this function. */
export function staleToken(resource: string, bearer: unknown, token: Token, highest: Token): StaleTokenError {
  const error = new StaleTokenError(resource, token, highest);
  if (typeof bearer === 'object' && bearer !== null && ON_REJECTED in bearer) {
    const notify = bearer[ON_REJECTED];
    if (typeof notify === 'function') notify.call(bearer, error);
  }
  return error;
}
