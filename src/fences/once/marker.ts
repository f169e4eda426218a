import { warnOnce } from '../../runtime/warnings.ts';

/**
 * Notices that the records of a store are gone. Beside them, each store keeps one marker with an id of its own. Whatever empties or
 * replaces the table also takes the marker.
 */
export class MarkerWatch {
  readonly #table: string;
  #seen: string | undefined;

  constructor(table: string) {
    this.#table = table;
  }

  get hasSeenOne(): boolean {
    return this.#seen !== undefined;
  }

  /** Warns if the marker is not the one that this client saw last. */
  see(id: string): void {
    if (this.#seen !== undefined && this.#seen !== id) this.warn();
    this.#seen = id;
  }

  warn(): void {
    warnOnce(
      'PAWL_ONCE_RECORDS_GONE',
      `The records of once in ${this.#table} are gone: it was emptied, dropped or restored without its rows. Effects that were done can run again. ` +
        'Unless this is a test, restore the records, and make your schema tool ignore the tables pawl_*.',
    );
  }
}
