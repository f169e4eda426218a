import type { Pawl } from '../client/pawl.ts';

/** The clients that `PawlModule` drains now. Nest's scheduler may still fire meanwhile. */
export const DRAINING = new WeakSet<Pawl>();
