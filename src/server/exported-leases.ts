import type { Engine } from '../engines/engine.ts';
import { requestsOfSession } from '../node/inspection.ts';
import { labelOf, PURPOSES, ttlOf, withPurpose } from '../node/session-ids.ts';
import type { CallOf } from '../protocol/calls.ts';

/**
 * Knows which sessions carry an exported lease. Only from these may another client than the owner take a lease.
 *
 * Clients do not announce an export. It is the only transfer that keeps its request id. The server marks the receiving session
 * with a second, empty session of the same TTL. So all servers see the mark, and the store removes it by itself.
 */
export class ExportedLeases {
  readonly #engine: Engine;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Marks the receiving session, if this transfer of the lease's owner is an export. */
  async note({ request, to }: CallOf<'transfer'>): Promise<void> {
    if (to.request !== request || labelOf(to.session).owner === undefined) return;
    // An invented id must not make the store keep a mark.
    if (await this.#renew(to.session)) await this.#engine.openSession(markOf(to.session), ttlOf(to.session));
  }

  /** Whether a lease was exported to this session. Renews the mark, as an attempt to resume renews the session. */
  has(session: string): Promise<boolean> {
    return this.#renew(markOf(session));
  }

  /** Whether the lease that was exported to this session has left it. Its new holder then closes the session. */
  async isResumed(session: string): Promise<boolean> {
    if (!(await this.has(session))) return false;
    return (await requestsOfSession(this.#engine, session)).every(([, { state }]) => state === 'done');
  }

  async #renew(session: string): Promise<boolean> {
    return (await this.#engine.keepAlive([session])).has(session);
  }
}

function markOf(session: string): string {
  return withPurpose(session, PURPOSES.exportMark);
}
