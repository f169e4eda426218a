import { StoreUnusableError } from '../../errors/index.ts';
import { systemClock, within } from '../../runtime/clock.ts';

/** How long a command waits for its result before it checks, or checks again, that the database still responds. */
export const PING_INTERVAL_MS = 10_000;
const PING_TIMEOUT_MS = 20_000;
/** How long a command that only reads waits for a database that doesn't respond at all. */
export const MAX_SILENCE_MS = PING_INTERVAL_MS + PING_TIMEOUT_MS;

/** A trivial request to the database, usually on a connection of its own. */
export interface Ping {
  readonly response: Promise<unknown>;
  close?(): void;
}

/**
 * Waits for a read for as long as the database responds to pings. A monitoring script must fail rather than hang, but a plain timeout
 * would also cut off a slow query.
 *
 * The read is abandoned rather than canceled, because closing its connection could hang too. A failed command exits regardless.
 *
 * @throws StoreUnusableError if a ping gets no response; and the error of `read`
 */
export async function whileResponsive<T>(read: Promise<T>, sendPing: () => Ping | Promise<Ping>): Promise<T> {
  for (;;) {
    const result = await within(systemClock, PING_INTERVAL_MS, read);
    if (result !== undefined) return result.value;
    const ping = await sendPing();
    // An error, such as "too many connections", is a response too.
    const activity = Promise.race([read, ping.response]).catch(() => {});
    const isSilent = (await within(systemClock, PING_TIMEOUT_MS, activity)) === undefined;
    ping.close?.();
    if (isSilent)
      throw new StoreUnusableError(
        'The database',
        `it didn't respond within ${PING_TIMEOUT_MS / 1000} seconds. Check that it is running, and that this machine can reach it`,
      );
  }
}
