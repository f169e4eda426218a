import { type Clock, within } from '../clock.ts';
import type { LeaseLostError } from '../errors.ts';
import { StaleTokenError } from '../fences/errors.ts';
import type { GrantedLock, LockService } from '../protocol/service.ts';
import type { Announcer } from './events.ts';

/** How long `close()` waits for a note, in ms. */
const FLUSH_LIMIT_MS = 1000;

interface Context {
  readonly service: LockService;
  readonly clock: Clock;
  readonly announcer: Announcer;
}

/** Reports the late writes of one client: each as an event, and the first of each grant to the store. */
export class RefusedWrites {
  readonly #context: Context;
  readonly #noted = new WeakSet<GrantedLock>();
  readonly #underWay = new Set<Promise<unknown>>();

  constructor(context: Context) {
    this.#context = context;
  }

  report(grant: GrantedLock, error: StaleTokenError | LeaseLostError): void {
    const { name, token } = grant;
    // The note comes first, because a listener may close the client.
    if (!this.#noted.has(grant)) this.#note(grant);
    const by = error instanceof StaleTokenError ? 'fence' : 'client';
    this.#context.announcer.emit('writeRefused', { name, token, by, error });
  }

  /** Waits for notes that are under way. A program often exits right after a refused write. */
  async flush(): Promise<void> {
    if (this.#underWay.size > 0)
      await within(this.#context.clock, FLUSH_LIMIT_MS, Promise.all(this.#underWay));
  }

  #note(grant: GrantedLock): void {
    const { name, token, slot } = grant;
    this.#noted.add(grant);
    const sent = this.#context.service
      .ask({ method: 'noteRefusal', name, token, slot })
      // The store is down, or the server is of an earlier release. The next refused write tries again.
      .catch(() => this.#noted.delete(grant))
      .finally(() => this.#underWay.delete(sent));
    this.#underWay.add(sent);
  }
}
