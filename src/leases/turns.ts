import { withResolvers } from '../runtime/builtins.ts';

export interface Turn {
  /** Resolves when all earlier turns have ended. `undefined` if there are none. */
  before: Promise<void> | undefined;
  readonly leave: () => void;
}

/** Lets the nested calls of one work run one after another. */
export class Turns {
  #last: Promise<void> | undefined;
  #taken = 0;

  get hasWaiters(): boolean {
    return this.#taken > 1;
  }

  enter(): Turn {
    const before = this.#taken === 0 ? undefined : this.#last;
    const { promise: left, resolve } = withResolvers<void>();
    this.#last = before === undefined ? left : before.then(() => left);
    this.#taken += 1;
    const leave = () => {
      this.#taken -= 1;
      resolve();
    };
    return { before, leave };
  }
}
