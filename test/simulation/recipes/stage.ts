import { SimulatedTime } from '../../../src/testing/index.ts';
import { Chance } from '../chance.ts';
import { type FaultKind, faultsOf } from '../fault-kinds.ts';
import { WatchedStore } from '../stored-acquires.ts';
import { Timeline } from '../timeline.ts';

/** What all parts of one run share. */
export class Stage {
  readonly chance: Chance;
  readonly faults: Set<FaultKind>;
  readonly time = new SimulatedTime();
  readonly store = new WatchedStore();
  readonly timeline = new Timeline(() => this.time.nowMs);
  /** Resolves when the faults end. Code that hangs, and that no limit cuts off, goes on then. */
  readonly calm = Promise.withResolvers<void>();
  isCalm = false;
  violation: string | undefined;

  constructor(seed: number) {
    this.chance = new Chance(seed);
    this.faults = new Set(faultsOf(seed));
  }

  /** After a failover that loses writes, two processes may hold one lock, and a tick may run twice. */
  get mayLoseWrites(): boolean {
    return this.faults.has('rollbacks');
  }

  get hasTrueClocks(): boolean {
    return !this.faults.has('wallJumps');
  }

  fail(violation: string): void {
    this.violation ??= `${violation}\n${this.timeline.last(Number(process.env.PAWL_SIM_LINES ?? 60))}`;
  }

  /** Picks a key, with a probability in proportion to its value. */
  weigh<K extends string>(weights: Record<K, number>): K {
    const entries = Object.entries<number>(weights);
    let left = this.chance.share() * entries.reduce((sum, [, weight]) => sum + weight, 0);
    for (const [key, weight] of entries) {
      left -= weight;
      if (left < 0) return key as K;
    }
    return entries[0][0] as K;
  }
}
