/** All kinds of faults. If a promise of docs/internals/promises.md is broken, leave out one kind after another to find the cause. */
export const FAULT_KINDS = [
  'delays',
  'lostReplies',
  'refusals',
  'silences',
  'lostMessages',
  'doubledMessages',
  'partitions',
  'pauses',
  'sleeps',
  'wallJumps',
  'drift',
  'crashes',
  'outages',
  'lateArrivals',
  'restartLoops',
  'rollbacks',
] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

/**
 * The faults in the run of this seed. Every eighth run has none, and then no client may lose anything. In every fourth run the
 * store also loses its last writes. After that, two clients may believe for a while that they hold the same lock. All other runs
 * are checked without this exception.
 */
export function faultsOf(seed: number): ReadonlySet<FaultKind> {
  if (seed % 8 === 0) return new Set();
  return new Set(FAULT_KINDS.filter((kind) => kind !== 'rollbacks' || seed % 4 === 1));
}
