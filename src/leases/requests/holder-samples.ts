import { remember } from '../../collections/caches.ts';
import { MAX_LISTED_HOLDERS } from '../../errors/holder-text.ts';
import type { HolderState, LockService } from '../../protocol/service.ts';
import type { Clock } from '../../runtime/clock.ts';

/** How long callers share one read of a lock that has many holders, in ms. */
const SHARED_MS = 1000;
const MAX_NAMES = 64;

interface Read {
  readonly holders: Promise<readonly HolderState[]>;
  untilMs: number;
}

/**
 * Reads a lock's holders for an error or a trace. A thousand waiters can time out together, and through a lock server, a full
 * semaphore's holders for each of them would fill the connection that the renewals need. So they share a read.
 */
export class HolderSamples {
  readonly #service: Pick<LockService, 'ask'>;
  readonly #clock: Clock;
  readonly #reads = new Map<string, Read>();

  constructor(service: Pick<LockService, 'ask'>, clock: Clock) {
    this.#service = service;
    this.#clock = clock;
  }

  /** The callers share the list, so they must not change it. */
  of(name: string): Promise<readonly HolderState[]> {
    const nowMs = this.#clock.monotonicMs();
    const shared = this.#reads.get(name);
    if (shared !== undefined && nowMs < shared.untilMs) return shared.holders;
    const call = { method: 'inspect', name, sharesRead: true } as const;
    const read = {
      holders: this.#service.ask(call).then(({ holders }) => holders),
      untilMs: nowMs + SHARED_MS,
    };
    remember(this.#reads, name, read, MAX_NAMES);
    const expire = () => {
      read.untilMs = 0;
    };
    // A short list is cheap to read again, and its reader expects the current holder.
    read.holders.then(({ length }) => length <= MAX_LISTED_HOLDERS && expire(), expire);
    return read.holders;
  }
}
