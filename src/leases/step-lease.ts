import { Lease } from './lease.ts';
import { leaseController } from './requests/lease-signal.ts';
import type { LockRequest } from './requests/request.ts';

/**
 * A leader's lease, with signals that belong to one step. Some SDKs never remove the listener that they add to a signal for each
 * request, and those would pile up on signals that last for a whole term.
 */
export class StepLease extends Lease {
  readonly #signals = new Map<AbortSignal, AbortSignal>();
  readonly #stepEnded: AbortSignal;

  /** @param stepEnded drops the step's listeners. Code that reads one of its signals later still sees the state of the term. */
  constructor(request: LockRequest, stepEnded: AbortSignal) {
    super(request);
    this.#stepEnded = stepEnded;
  }

  override get signal(): AbortSignal {
    return this.#following(super.signal);
  }

  override get finishRequested(): AbortSignal {
    return this.#following(super.finishRequested);
  }

  #following(source: AbortSignal): AbortSignal {
    const known = this.#signals.get(source);
    if (known !== undefined) return known;
    const follow = () => source.aborted && controller.abort(source.reason);
    const controller: AbortController = leaseController(follow, undefined);
    follow();
    if (!this.#stepEnded.aborted) {
      source.addEventListener('abort', follow);
      this.#stepEnded.addEventListener('abort', () => source.removeEventListener('abort', follow));
    }
    this.#signals.set(source, controller.signal);
    return controller.signal;
  }
}
