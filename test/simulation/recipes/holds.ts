/** What runs under which lease, and the promises about that: S2 and H1 to H3. */
import type { Replica } from './replica.ts';
import type { Stage } from './stage.ts';

/** A call whose user callback has started. */
export interface Call {
  readonly replica: Replica;
  readonly what: string;
  readonly lease;
  readonly names: readonly string[];
  /** The calls that it was nested in when it was made. */
  readonly above: readonly Call[];
  /** Set for a `compute`: it is nested only in calls in which a caller of its flight waits. */
  readonly caller?: { name: string; hasLeft: boolean; isAwaitedIn(call: Call): boolean };
  /** The callers of flights that it has waited for. */
  waiters?: { readonly name: string; leftAtMs: number }[];
  readonly askedAtMs?: number;
  /** How many of its callback and its `waitUntil` promises are still running. */
  running: number;
}

export interface Part {
  readonly call: Call;
  readonly kind: 'work' | 'promise';
}

/** The calls that code in `call` is nested in now, the innermost first. */
export function chainOf(call: Call | undefined): Call[] {
  if (call === undefined) return [];
  const chain = [call, ...call.above];
  const cut = chain.findIndex(({ caller }) => caller?.hasLeft);
  return cut < 0 ? chain : chain.filter((each, i) => i <= cut || chain[cut].caller.isAwaitedIn(each));
}

/** A call that shares a lease stays nested in its owner, also after the flight between them has lost its caller. */
function isNestedIn(inner: Call, outer: Call): boolean {
  // The nested call of a `compute` may have waited for a caller to come back.
  const isAwaited = (flight: string) =>
    outer.waiters?.some(({ name, leftAtMs }) => name === flight && leftAtMs >= inner.askedAtMs);
  const leadsTo = (call: Call) =>
    call.caller === undefined ? isNestedIn(call, outer) : isAwaited(call.caller.name);
  return inner.above.some((each) => each === outer || leadsTo(each));
}

export function wasCutOff(lease): boolean {
  return /maxHoldMs|finishMs/.test(lease?.signal.reason?.message ?? '');
}

export class HoldWatcher {
  /** The tokens of the leases that somebody has broken. */
  readonly broken = new Set<bigint>();
  readonly #stage: Stage;
  readonly #parts = new Set<Part>();

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  async run<T>(part: Part, code: () => T): Promise<Awaited<T>> {
    const { call, kind } = part;
    this.#stage.timeline.note(kind, `${call.replica.name} ${call.what}`);
    for (const other of this.#parts) this.#compare(part, other);
    this.#parts.add(part);
    call.running += 1;
    try {
      return await code();
    } finally {
      this.#checkLease(part);
      call.running -= 1;
      this.#parts.delete(part);
    }
  }

  check(): void {
    for (const part of this.#parts) this.#checkLease(part);
  }

  #checkLease({ call: { replica, lease, what }, kind }: Part): void {
    if (!replica.alive || lease === undefined) return;
    if (lease.signal.reason?.code === 'PAWL_CLOSED' && replica.mustServe)
      this.#stage.fail(`C8: the drain of ${replica.name} has not waited for the ${kind} of ${what}`);
    if (!['releasing', 'released'].includes(lease.state) || replica.stopped || wasCutOff(lease)) return;
    const isTold = lease.signal.reason?.code === 'PAWL_CLOSED';
    if (!isTold && replica.mustServe)
      this.#stage.fail(`H2: ${replica.name} released ${what} while its ${kind} runs`);
  }

  #compare(one: Part, other: Part): void {
    const [a, b] = [one.call, other.call];
    const name = a.names.find((each) => b.names.includes(each));
    if (name === undefined || a === b || !a.replica.alive || !b.replica.alive) return;
    if (!a.lease?.held || !b.lease?.held) return;
    const both = `the ${one.kind} of ${a.replica.name} ${a.what} runs beside the ${other.kind} of ${b.replica.name} ${b.what}`;
    const tokenOf = ({ lease }: Call) => lease.tokens?.get(name) ?? lease.token;
    if (tokenOf(a) !== tokenOf(b)) {
      // The message of a break may still be on its way.
      if (!this.#stage.mayLoseWrites && !this.broken.has(tokenOf(a)) && !this.broken.has(tokenOf(b)))
        this.#stage.fail(`S2: ${both}`);
    } else if (!isNestedIn(a, b) && !isNestedIn(b, a)) this.#stage.fail(`H1: ${both}`);
  }
}
