import { type Clock, within } from '../../runtime/clock.ts';
import type { Connections } from './connections.ts';
import type { KeptConnection } from './kept-connection.ts';
import { select } from './uncached.ts';

/** Other calls wait for the test, so it continues in the background after this long, in ms. */
const TIMEOUT_MS = 250;

/**
 * Finds out whether notifications reach this engine. A pooler passes them on in session mode. In transaction mode, it accepts
 * `LISTEN` too, but then drops them. The two modes look the same to a client, so we send ourselves one notification over another
 * connection, and see whether it arrives.
 */
export class DeliveryTest {
  readonly #connections: Connections;
  readonly #kept: KeptConnection;
  readonly #clock: Clock;
  #state: 'due' | 'sending' | 'sent' = 'due';

  constructor(connections: Connections, kept: KeptConnection, clock: Clock) {
    this.#connections = connections;
    this.#kept = kept;
    this.#clock = clock;
  }

  /** A notification that arrives later, for example because the test met a busy connection, makes this false again. */
  get hasFailed(): boolean {
    return this.#state === 'sent' && !this.#kept.getsNotifications;
  }

  /** Call this after subscribing to `channel`. Does nothing if the result is already known. Never rejects. */
  async run(channel: string): Promise<void> {
    const connections = this.#connections;
    if (this.#state !== 'due' || connections.isDirect || this.#kept.getsNotifications) return;
    this.#state = 'sending';
    // All releases ignore an empty message.
    const sending = select((text, values) => connections.query(text, values), "SELECT pg_notify($1, '')", [
      channel,
    ]).then(
      () => {
        this.#state = 'sent';
      },
      () => {
        this.#state = 'due';
      },
    );
    await within(this.#clock, TIMEOUT_MS, sending);
  }
}
