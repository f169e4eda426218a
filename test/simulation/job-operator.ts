import { sleep } from '../../src/runtime/clock.ts';
import { watchJobCommits } from './job-commits.ts';
import { SimulatedProcess } from './process.ts';
import type { Stage } from './recipes/stage.ts';
import type { WatchedJob } from './watched-job.ts';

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
      (commit) => jobs.find(({ name }) => name === commit.name).operated.onCommit(commit),
    );
  }

  /** Keeps sending commands until the faults end, even while no instance is up. Then it resumes every job. */
  async work(): Promise<void> {
    const stage = this.#stage;
    const clock = stage.time.clock();
    while (!stage.isCalm) {
      void this.#act(stage.chance.pick(this.#jobs));
      await sleep(clock, stage.chance.from(0, 2000));
    }
    // A pause that is still on its way must not come after the last resume.
    await sleep(clock, 20_000);
    const process = Object.assign(this.#newCommand(), { calm: true });
    for (const { operated } of this.#jobs) await operated.resume(process);
  }

  stop(): void {
    for (const process of this.#commands) process.crash();
  }

  async #act({ operated, ticks }: WatchedJob): Promise<void> {
    const stage = this.#stage;
    const { chance } = stage;
    const isCommand = this.#instances.length === 0 || chance.happens(0.4);
    const process = isCommand ? this.#newCommand() : chance.pick(this.#instances);
    // A command that is killed can't withdraw its request, which then has to expire.
    if (isCommand && chance.happens(0.3)) process.clock.setTimer(chance.from(0, 300), () => process.crash());
    const actions = {
      pause: () => operated.pause(process, undefined),
      pauseForAWhile: () => operated.pause(process, chance.from(1000, 30_000)),
      resume: () => operated.resume(process),
      request: () => operated.request(process, undefined),
      requestPastTick: () => operated.request(process, ticks.length > 0 ? chance.pick(ticks) : undefined),
    };
    await actions[
      stage.weigh({
        pause: 1,
        pauseForAWhile: 1,
        resume: 4,
        request: 4,
        requestPastTick: 2,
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
