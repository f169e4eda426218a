import { StoreUnusableError } from '../../errors/index.ts';
import { readFrame, readHello } from '../../protocol/messages.ts';
import { type Clock, within } from '../../runtime/clock.ts';
import type { Dialer } from './remote-service.ts';

/** How long the other servers have to respond, in ms. Only a silent one takes this long. */
const PROBE_TIMEOUT_MS = 250;

/**
 * Checks that the servers in a list share a store. Otherwise each would grant the same lock.
 *
 * A server on SQLite or in memory names its store as `ORIGIN.COPY`, and any other only names the kind of its database. Servers that
 * are running must agree completely. One that has stopped only has to have had the same origin, because the rest changes with a
 * reboot or a restore.
 */
export class SameStoreCheck {
  readonly #urls: readonly string[];
  readonly #dialer: Dialer;
  readonly #clock: Clock;
  #lastUsed: { readonly url: string; readonly origin: string } | undefined;

  constructor(urls: readonly string[], dialer: Dialer, clock: Clock) {
    this.#urls = urls;
    this.#dialer = dialer;
    this.#clock = clock;
  }

  /** Call this before using a new connection. @throws StoreUnusableError */
  async check(url: string, store: string): Promise<void> {
    const [origin = '', copy] = store.split('.');
    const last = this.#lastUsed;
    const hasChanged = last !== undefined && last.url !== url && last.origin !== origin;
    if (copy !== undefined || hasChanged) {
      const others = this.#urls.filter((other) => other !== url);
      const stores = await Promise.all(others.map((other) => this.#storeAt(other)));
      const stranger = others.find((other, i) =>
        stores[i] === undefined ? hasChanged && other === last.url : stores[i] !== store,
      );
      if (stranger !== undefined) throw differentStores(url, stranger);
    }
    this.#lastUsed = { url, origin };
  }

  /** @returns `undefined` if the server is down, or doesn't say. */
  async #storeAt(url: string): Promise<string | undefined> {
    const done = new AbortController();
    const ask = async () => {
      const transport = await this.#dialer.dial(url, done.signal);
      const hangUp = () => transport.close(1000, '');
      if (done.signal.aborted) return void hangUp();
      done.signal.addEventListener('abort', hangUp);
      const frame = await new Promise<string>((onFrame, onClose) =>
        transport.start({ onFrame, onClose, onDrain: () => {} }),
      );
      return readHello(readFrame(frame)?.[0] ?? {}).store;
    };
    const result = await within(
      this.#clock,
      PROBE_TIMEOUT_MS,
      ask().catch(() => undefined),
    );
    done.abort();
    return result?.value;
  }
}

function differentStores(...urls: string[]): StoreUnusableError {
  return new StoreUnusableError(
    'This list of lock servers',
    `${urls.map((url) => url.replace(/^ws/, 'http')).join(' and ')} have different stores, so each would grant the same lock. ` +
      'Start all of them with the same --db, or list only one',
  );
}
