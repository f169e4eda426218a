import { AsyncLocalStorage } from 'node:async_hooks';
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';

/**
 * The source of all randomness in a run. The same seed gives the same numbers. The generator is "mulberry32" by Tommy Ettinger.
 */
export class Chance {
  #state: number;

  /** @param seed a whole number from 0 to 2^32 - 1. */
  constructor(seed: number) {
    this.#state = seed >>> 0;
  }

  /** Starts over, as if it had just been created with this seed. */
  reseed(seed: number): void {
    this.#state = seed >>> 0;
  }

  /** A random number. It is at least 0 and less than 1. */
  share(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0;
    let mixed = this.#state;
    mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4294967296;
  }

  /** A random whole number. It is at least `least` and less than `below`. */
  from(least: number, below: number): number {
    return least + Math.floor(this.share() * (below - least));
  }

  /** Returns true with this probability. */
  happens(probability: number): boolean {
    return this.share() < probability;
  }

  pick<T>(choices: readonly T[]): T {
    if (choices.length === 0) throw new RangeError('There is nothing to pick from.');
    return choices[this.from(0, choices.length)] as T;
  }
}

type Source = Pick<Chance, 'share' | 'from'>;

/**
 * Makes Pawl's own random values, such as ids and pauses, come from `chance` too. So a run can be repeated exactly.
 *
 * @param jitter the source of the random delays, if it isn't `chance`
 * @returns a function that undoes this.
 */
export function drawIdsFrom(chance: Source, jitter: Source = chance): () => void {
  const { random } = Math;
  Math.random = () => jitter.share();
  const original = {
    randomBytes: crypto.randomBytes,
    randomInt: crypto.randomInt,
    randomUUID: crypto.randomUUID,
  };
  const bytes = (size: number) => Buffer.from(Array.from({ length: size }, () => chance.from(0, 256)));
  Object.assign(crypto, {
    randomBytes: bytes,
    randomInt: (least: number, below?: number) =>
      below === undefined ? jitter.from(0, least) : jitter.from(least, below),
    randomUUID: () => bytes(16).toString('hex'),
  });
  syncBuiltinESMExports();
  return () => {
    Math.random = random;
    Object.assign(crypto, original);
    syncBuiltinESMExports();
  };
}

const chanceOfRun = new AsyncLocalStorage<Chance>();

/**
 * Like {@link drawIdsFrom}, for a run that yields to the real event loop. Test files share a process, so an earlier file's timers
 * can fire meanwhile, and their draws must not change the run.
 */
export async function withIdsFrom(chance: Chance, run: () => Promise<unknown>): Promise<void> {
  const forOthers = new Chance(crypto.randomInt(2 ** 31));
  const current = () => (chanceOfRun.getStore() === chance ? chance : forOthers);
  const restore = drawIdsFrom({
    share: () => current().share(),
    from: (least, below) => current().from(least, below),
  });
  await chanceOfRun.run(chance, run).finally(restore);
}
