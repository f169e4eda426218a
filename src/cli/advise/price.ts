/** How the holders of a lock behave. */
export interface Workload {
  /** How long a holder works on average, in ms. The simulated times follow an exponential distribution with this average. */
  readonly workMs: number;
  /**
   * How long holders are paused during their work, in ms. The simulation picks one of these numbers for each holder. Not empty.
   */
  readonly stallsMs: readonly number[];
  /** The share of holders that die while they hold the lock, 0 to 1. */
  readonly crashRate: number;
  /** How long the renewal of a lease takes, in ms. */
  readonly roundTripMs: number;
}

/** What one TTL costs. An operation is the work that a holder does under the lock. */
export interface Price {
  readonly ttlMs: number;
  /** The share of operations that last longer than their lease if the client never renews the lease, 0 to 1. */
  readonly zombiesUnrenewed: number;
  /**
   * The share of operations that last longer than their lease although the client renews it, 0 to 1. Only a long pause causes
   * this.
   */
  readonly zombiesRenewed: number;
  /** How long other clients wait for dead holders, in ms: the average for one operation. */
  readonly wedgeMs: number;
  /** The longest time that a dead holder keeps its lock, in ms. */
  readonly failoverMs: number;
  /** How long the renewals of the lease take together, in ms: the average for one operation. */
  readonly renewalMs: number;
  /** The average cost of one operation, in ms: `wedgeMs`, `renewalMs`, and the time to repeat work that a fence rejected. */
  readonly fencedCostMs: number;
}

export interface Advice {
  readonly prices: readonly Price[];
  /** The TTL with the lowest `fencedCostMs`. */
  readonly best: Price;
}

/** A client renews its lease after this part of the TTL (C2). */
const RENEWAL_FRACTION = 1 / 3;

/**
 * Simulates holders of a lock, and calculates what each TTL costs. With a long TTL, other clients wait longer for dead holders.
 * With a short TTL, more operations last longer than their lease, and clients renew more often. Section 5 of `docs/lab/lessons.md`
 * explains the model.
 *
 * @param sweepMs how long the store takes to notice that a client's session has ended, in ms.
 * @param random returns a random number from 0 up to 1, such as `Math.random`.
 * @param operations how many operations to simulate. All TTLs are compared on the same operations.
 */
export function priceTtls(
  workload: Workload,
  ttlsMs: readonly number[],
  sweepMs: number,
  random: () => number,
  operations = 20_000,
): Advice {
  const drawn = Array.from({ length: operations }, () => ({
    workMs: -Math.log(1 - random()) * workload.workMs,
    stallMs: workload.stallsMs[Math.floor(random() * workload.stallsMs.length)] ?? 0,
    /** When the pause begins: 0 is right after a renewal of the lease, and 1 is right before the next renewal. */
    phase: random(),
  }));
  const prices = ttlsMs.map((ttlMs): Price => {
    let unrenewed = 0;
    let renewed = 0;
    let redoneMs = 0;
    for (const { workMs, stallMs, phase } of drawn) {
      if (workMs + stallMs > ttlMs) unrenewed += 1;
      const sinceRenewalMs = Math.min(workMs, ttlMs * RENEWAL_FRACTION) * phase;
      if (stallMs > ttlMs - sinceRenewalMs) {
        renewed += 1;
        redoneMs += workMs + stallMs;
      }
    }
    const failoverMs = ttlMs + sweepMs;
    const wedgeMs = workload.crashRate * failoverMs;
    const renewalMs = (workload.workMs / (ttlMs * RENEWAL_FRACTION)) * workload.roundTripMs;
    return {
      ttlMs,
      zombiesUnrenewed: unrenewed / operations,
      zombiesRenewed: renewed / operations,
      wedgeMs,
      failoverMs,
      renewalMs,
      fencedCostMs: redoneMs / operations + wedgeMs + renewalMs,
    };
  });
  const [first, ...others] = prices;
  if (first === undefined) throw new RangeError('There is no TTL to price; give at least one.');
  const best = others.reduce(
    (least, price) => (price.fencedCostMs < least.fencedCostMs ? price : least),
    first,
  );
  return { prices, best };
}
