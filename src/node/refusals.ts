import { REFUSED_PREFIX, refusedKey } from '../core/names.ts';
import { stringify } from '../core/records.ts';
import type { Engine } from '../engines/engine.ts';
import type { CallOf } from '../protocol/calls.ts';
import { keepNewest, refusalTime } from './lost-grants.ts';

/** Notes in the store that a late write of a grant was refused. */
export class RefusalHistory {
  readonly #engine: Engine;
  #trimming: Promise<void> | undefined;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Also deletes the oldest notes. That does not wait for a timer, because the process may be about to exit. */
  async note({ name, token, slot }: CallOf<'noteRefusal'>, atMs: number): Promise<void> {
    const key = refusedKey(name, token, slot);
    const puts = [{ key, value: stringify({ atMs }) }];
    await this.#engine.commit([{ conditions: [], alive: [], puts, deletes: [], messages: [] }]);
    this.#trimming ??= keepNewest(this.#engine, REFUSED_PREFIX, refusalTime).finally(() => {
      this.#trimming = undefined;
    });
    await this.#trimming;
  }
}
