import type { SetupName } from '../setups.ts';
import type { World } from '../world.ts';

export interface Scenario {
  readonly setups: readonly SetupName[];
  /** An event that shows that the scenario still tests what it is about. Its search fails if this doesn't happen. */
  readonly reaches: string;
  /**
   * The fault that leads to that event, if it needs one. Two names depend on the setup: `node` is the process that talks to the
   * store for A (A itself, or S1), and `peer` is the one that A talks to (the store, or S1).
   */
  given?(names: { node: string; peer: string }): string;
  /** Adds the users and the scenario's own checks. It is called for each schedule, so keep all state inside it. */
  create(world: World): void;
}

/** Scenarios by their names. */
export type Scenarios = Record<string, Scenario>;
