import { EngineUnavailableError } from './index.ts';

/** The error of a store that responds, but grants no locks for now. It has written nothing. */
export type Suspension = EngineUnavailableError & { readonly suspendedMs: number };

export function isSuspension(error: unknown): error is Suspension {
  return error instanceof EngineUnavailableError && error.suspendedMs !== undefined;
}
