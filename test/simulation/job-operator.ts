import { sleep } from '../../src/runtime/clock.ts';
import { watchJobCommits } from './job-commits.ts';
import { SimulatedProcess } from './process.ts';
import type { Stage } from './recipes/stage.ts';
import { PERIOD_MS, type WatchedJob } from './watched-job.ts';

/** Sends random commands for the jobs, from their instances and from processes of its own, as the `pawl` command does. */
export class JobOperator {
  readonly #stage: Stage;
  readonly #jobs: readonly WatchedJob[];
  readonly #instances: readonly SimulatedProcess[];
  readonly #commands: SimulatedProcess[] = [];

  /** @param instances the ones that are serving, which the history keeps up to date */
  constructor(stage: Stage, jobs: readonly WatchedJob[], instances: readonly SimulatedProcess[]) {
    this.#stage = stage;
    this.#jobs = jobs;
    this.#instances = instances;
    watchJobCommits(
      stage.store,
      (violation) => stage.fail(violation),
      (commit) => jobs.find((job) => job.hasName(commit.name)).operated.onCommit(commit),
    );
  }

  /** Keeps sending commands until the faults end, even while no instance is up. Then it resumes every job. */
  async work(): Promise<void> {
    const stage = this.#stage;
    const clock = stage.time.clock();
    while (!stage.isCalm) {
      void this.#act(stage.chance.pick(this.#jobs));
      await sleep(clock, stage.chance.from(0, 1200));
    }
    // A pause that is still on its way must not come after the last resume.
    await sleep(clock, 20_000);
    const process = Object.assign(this.#newCommand(), { calm: true });
    for (const { operated } of this.#jobs) await operated.resume(process);
  }

  stop(): void {
    for (const process of this.#commands) process.crash();
  }

  async #act({ operated, ticks, mayBeReset }: WatchedJob): Promise<void> {
    const stage = this.#stage;
    const { chance } = stage;
    const isCommand = this.#instances.length === 0 || chance.happens(0.4);
    const process = isCommand ? this.#newCommand() : chance.pick(this.#instances);
    // A command that is killed can't withdraw its request, which then has to expire.
    if (isCommand && chance.happens(0.3)) process.clock.setTimer(chance.from(0, 300), () => process.crash());
    const pastMs = ticks.length > 0 ? chance.pick(ticks) : undefined;
    const actions = {
      pause: () => operated.pause(process, undefined),
      pauseForAWhile: () => operated.pause(process, chance.from(1000, 30_000)),
      resume: () => operated.resume(process),
      request: () => operated.request(process, undefined),
      requestPastTick: () => operated.request(process, pastMs),
      requestAndWait: () => operated.request(process, pastMs, { waitMs: chance.from(1000, 60_000) }),
      requestRange: () => operated.request(process, pastMs, { through: pastMs && pastMs + 2 * PERIOD_MS }),
      skip: () => operated.skip(process, undefined),
      skipAnyTime: () =>
        operated.skip(process, Math.floor(process.clock.wallMs()) + chance.from(-20_000, 10_000)),
      reset: () => operated.reset(process),
    };
    await actions[
      stage.weigh({
        pause: 2,
        pauseForAWhile: 2,
        resume: 8,
        request: 6,
        requestPastTick: 3,
        requestAndWait: 2,
        requestRange: 1,
        skip: 1,
        skipAnyTime: 2,
        reset: mayBeReset ? 6 : 0,
      })
    ]();
    if (isCommand) process.crash();
  }

  #newCommand(): SimulatedProcess {
    const name = `command-${this.#commands.length + 1}`;
    const process = new SimulatedProcess({ ...this.#stage, name, isFrugal: true });
    this.#commands.push(process);
    return process;
  }
}
