import { onTestFinished } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { Chance, drawIdsFrom } from '../simulation/chance.ts';
import { SEED } from '../support/seed.ts';

/** Clients that compete for one lock in simulated time, with a round trip of about 10 ms. It serves about 30 calls a second. */
export class BusyLock {
  readonly world = new World();
  readonly chance = new Chance(SEED);
  readonly clients;
  /** The `lockOverloaded` entries of all clients, each with the number of its client. */
  readonly entries = [];
  callbacks = 0;

  constructor(count: number, options = {}) {
    onTestFinished(drawIdsFrom(this.chance));
    const hop = () => 4 + 2 * this.chance.share();
    this.clients = Array.from({ length: count }, (_, client) => {
      const log = (entry) => entry.event === 'lockOverloaded' && this.entries.push({ ...entry, client });
      const process = this.world.process({ log, ...options });
      process.faults.onCall = () => ({ delayMs: hop(), replyDelayMs: hop() });
      return process;
    });
  }

  /** Makes calls with 5 ms of work at random times. @returns how many callbacks ran per second meanwhile */
  async offer(perSecond: number, seconds: number, settingsOf: (clock) => object): Promise<number> {
    const { world, chance } = this;
    const [before, untilMs] = [this.callbacks, world.time.nowMs + 1000 * seconds];
    while (world.time.nowMs < untilMs) {
      const { pawl, clock } = chance.pick(this.clients);
      const work = () => {
        this.callbacks += 1;
        return sleep(clock, 5);
      };
      pawl.withLock('busy', settingsOf(clock), work).catch(() => {});
      await world.advance((-1000 * Math.log(1 - chance.share())) / perSecond);
    }
    return (this.callbacks - before) / seconds;
  }
}
