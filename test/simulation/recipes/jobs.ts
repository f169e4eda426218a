/** Hostile jobs and leaders, and the promises J1 and J2. */
import { isOutage } from '../../../src/leases/retries.ts';
import type { Replica } from './replica.ts';
import type { Works } from './works.ts';

export class JobUsers {
  readonly #works: Works;
  readonly #started = new Set<number>();
  #tick = 0;

  constructor(works: Works) {
    this.#works = works;
  }

  /** The schedulers of all replicas fire. */
  fire(replicas: readonly Replica[]): void {
    const { chance } = this.#works.stage;
    const [tick, takeOver] = [++this.#tick, chance.happens(0.5)];
    for (const replica of replicas)
      replica.after(chance.from(0, 300), () => this.#run(replica, tick, takeOver));
  }

  async lead(replica: Replica): Promise<void> {
    const { stage } = this.#works;
    while (!replica.isEnding) {
      const lead = async (lease) => {
        const call = { replica, what: 'elect', lease, names: ['leader'], above: [], running: 0 };
        await this.#works.holds.run({ call, kind: 'work' }, () =>
          replica.sleep(stage.chance.from(0, 8000), [lease.signal]),
        );
        if (/its maxHoldMs of/.test(lease.signal.reason?.message))
          stage.fail('C9: a default limit has cut a leader off');
        await this.#works.work(call);
      };
      const settings = { ttlMs: 3000, signal: replica.leaving(0.2) };
      const { error } = await replica.call('elect', () => replica.pawl.elect('leader', settings, lead));
      if (error?.code === 'PAWL_ACQUIRE_TIMEOUT') stage.fail('C9: a default limit has ended an election');
      await replica.sleep(500);
    }
  }

  async #run(replica: Replica, tick: number, takeOver: boolean): Promise<void> {
    const { stage } = this.#works;
    const { chance } = stage;
    const name = takeOver ? 'report' : 'mail';
    const what = `job ${name} ${tick}`;
    const waitMs = chance.pick([undefined, undefined, 0, 4000]);
    const fromMs = replica.clock.monotonicMs();
    let hasBegun = false;
    const work = (lease) => {
      hasBegun = true;
      if (!takeOver && this.#started.has(tick) && !stage.mayLoseWrites) stage.fail(`J1: ${what} runs twice`);
      this.#started.add(tick);
      return this.#works.work({ replica, what, lease, names: [name], above: [], running: 0 });
    };
    const settings = { takeOver, waitMs, ttlMs: chance.pick([2000, 10_000]), signal: replica.leaving(0.1) };
    const { error } = await replica.call(what, () =>
      replica.pawl.oncePer(name, { exactly: tick }, work, settings),
    );
    const patienceMs = Math.min(waitMs ?? Infinity, 60_000);
    const isLostRun = !takeOver && /acquire of the job/.test(error?.message ?? '');
    const isEarly = replica.clock.monotonicMs() - fromMs < patienceMs - 10;
    if (
      !hasBegun &&
      (isOutage(error) || error?.code === 'PAWL_SESSION_ENDED') &&
      isEarly &&
      !replica.isEnding &&
      !isLostRun
    )
      stage.fail(`J2: ${what} of ${replica.name} gave up in an outage: ${error.message}`);
  }
}
