import { isPawlError, StoreUnusableError } from '../../errors/index.ts';
import { type Hello, readFrame, readHello } from '../../protocol/messages.ts';
import { type Clock, type Timer, within } from '../../runtime/clock.ts';
import type { Dialer, StoreCheck } from './remote-service.ts';

/** How long a new connection waits for the other servers, in ms. A response that takes longer is compared when it arrives. */
export const STORE_CHECK_WAIT_MS = 1000;
/** How long one attempt to ask a server may take, in ms. */
const PROBE_TIMEOUT_MS = 6000;
/** The delay before a server that didn't respond is asked again, in ms. It doubles each time, up to {@link MAX_DELAY_MS}. */
const FIRST_DELAY_MS = 500;
const MAX_DELAY_MS = 10_000;

/**
 * What a server says about its store. On SQLite and in memory, `store` is `ORIGIN.COPY`. Otherwise it is the kind of database,
 * and `storeId` identifies the database. A server may leave out either, and then agrees with all others about it.
 */
type Identity = Pick<Hello, 'store' | 'storeId'>;

/**
 * Checks that the servers in a list share a store. Otherwise each would grant the same lock.
 *
 * Servers that are running must agree completely. One that has stopped only has to have had the same origin, because the copy
 * changes with a reboot or a restore.
 */
export class SameStoreCheck implements StoreCheck {
  readonly #urls: readonly string[];
  readonly #dialer: Dialer;
  readonly #clock: Clock;
  /** The last response of each server. It counts until a later attempt has ended, so being slow never hides a difference. */
  readonly #identities = new Map<string, Identity>();
  readonly #probes = new Map<string, { readonly ended: Promise<void>; readonly stop: AbortController }>();
  readonly #retries = new Map<string, Timer>();
  #lastUsed: { readonly url: string; readonly identity: Identity } | undefined;
  #onDifference = () => {};
  #isClosed = false;
  /** Whether a server has accepted a connection, and identified itself. */
  hasReachedServer = false;

  constructor(urls: readonly string[], dialer: Dialer, clock: Clock) {
    this.#urls = urls;
    this.#dialer = dialer;
    this.#clock = clock;
  }

  async check(url: string, identity: Identity, onDifference: () => void): Promise<void> {
    const last = this.#lastUsed;
    this.hasReachedServer = true;
    this.#identities.set(url, identity);
    // An ordinary failover must not wait for the server that has just failed, because leases are running out.
    if (last === undefined || differ(last.identity, identity) || this.#findStrangers() !== undefined) {
      const others = this.#urls.filter((other) => other !== url);
      await within(this.#clock, STORE_CHECK_WAIT_MS, Promise.all(others.map((other) => this.#probe(other))));
    }
    const strangers = this.#findStrangers();
    if (strangers !== undefined) throw differentStores(strangers);
    const hasStopped = last !== undefined && !this.#identities.has(last.url);
    if (hasStopped && differ(originOf(last.identity), originOf(identity)))
      throw differentStores([url, last.url]);
    this.#lastUsed = { url, identity };
    this.#onDifference = onDifference;
  }

  close(): void {
    this.#isClosed = true;
    for (const timer of this.#retries.values()) timer.cancel();
    for (const { stop } of this.#probes.values()) stop.abort();
  }

  /** Finds two servers whose stores differ. */
  #findStrangers(): string[] | undefined {
    for (const [url, identity] of this.#identities)
      for (const [other, theirs] of this.#identities) if (differ(identity, theirs)) return [url, other];
    return undefined;
  }

  /** Asks a server for its store. Resolves after the first attempt, and retries in the background while the server is down. */
  async #probe(url: string, delayMs = FIRST_DELAY_MS): Promise<void> {
    if (this.#isClosed || this.#probes.has(url)) return this.#probes.get(url)?.ended;
    this.#retries.get(url)?.cancel();
    const stop = new AbortController();
    const timeout = this.#clock.setTimer(PROBE_TIMEOUT_MS, () => stop.abort(), { keepProcess: false });
    const before = this.#identities.get(url);
    const onResponse = (identity: Identity) => {
      this.#identities.set(url, identity);
      if (this.#findStrangers() !== undefined) this.#onDifference();
    };
    const onFailure = (error: unknown) => {
      if (this.#identities.get(url) === before) this.#identities.delete(url);
      // A server that rejects our access token would log every retry.
      if (this.#isClosed || (isPawlError(error) && !error.retryable)) return;
      const retry = () => void this.#probe(url, Math.min(2 * delayMs, MAX_DELAY_MS));
      this.#retries.set(url, this.#clock.setTimer(delayMs, retry, { keepProcess: false }));
    };
    const ended = helloOf(this.#dialer, url, stop.signal)
      .then(onResponse, onFailure)
      .finally(() => {
        timeout.cancel();
        this.#probes.delete(url);
      });
    this.#probes.set(url, { ended, stop });
    return ended;
  }
}

/** Connects to a server only to read its first message. */
async function helloOf(dialer: Dialer, url: string, signal: AbortSignal): Promise<Hello> {
  const transport = await dialer.dial(url, signal);
  try {
    signal.throwIfAborted();
    const frame = await new Promise<string>((onFrame, onClose) => {
      signal.addEventListener('abort', onClose);
      transport.start({ onFrame, onClose, onDrain: () => {} });
    });
    return readHello(readFrame(frame)?.[0] ?? {});
  } finally {
    transport.close(1000, '');
  }
}

function differ(a: Identity, b: Identity): boolean {
  return (['store', 'storeId'] as const).some(
    (field) => a[field] !== undefined && b[field] !== undefined && a[field] !== b[field],
  );
}

function originOf({ store, storeId }: Identity): Identity {
  return { store: store?.split('.')[0], storeId };
}

function differentStores(urls: readonly string[]): StoreUnusableError {
  return new StoreUnusableError(
    'This list of lock servers',
    `${urls.map((url) => url.replace(/^ws/, 'http')).join(' and ')} have different stores, so each would grant the same lock. ` +
      'Start all of them with the same --db and --schema, or list only one. If one has stopped and their database was emptied since, restart this process',
  );
}
