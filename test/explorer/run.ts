/** Runs one schedule of one scenario. Importing this file takes over the process's randomness, HTTP servers and WebSockets. */
import { newRequestId } from '../../src/leases/requests/request.ts';
import { Chance, drawIdsFrom } from '../simulation/chance.ts';
import { Timeline, Violation } from '../simulation/timeline.ts';
import type { Exception } from './exceptions.ts';
import { installStandIns } from './network/stand-ins.ts';
import type { Target } from './scenarios/index.ts';
import { formatFault, type Schedule } from './schedule.ts';
import { Scheduler } from './scheduler.ts';
import { watchWaitingRequests } from './waiting-requests.ts';
import { World } from './world.ts';

export interface Result {
  /** The broken promise, such as "S2: A and B both hold x". */
  readonly violation: string | undefined;
  readonly exceptions: ReadonlySet<Exception>;
  readonly events: ReadonlySet<string>;
  readonly successors: readonly Schedule[];
  /** The lines of the schedule whose message never came, and those whose ending never came. */
  readonly missedFaults: readonly string[];
  readonly missedEndings: readonly string[];
  readonly timeline: Timeline | undefined;
}

const ids = new Chance(1);
let current: World | undefined;

// Random delays always take the same value. Otherwise one more random ID would change the timing of every later retry.
drawIdsFrom(ids, { share: () => 0.5, from: (least) => least });
installStandIns();
watchWaitingRequests();
// Request IDs count on from run to run. While they have the same number of digits, their keys sort in the same order.
for (let i = 0; i < 100_000; i += 1) newRequestId();
// Faults make Pawl warn, and printing that for each schedule would bury the results.
process.emitWarning = () => {};
process.on('unhandledRejection', (error) => current?.checks.fail(`C6: an unhandled rejection: ${error}`));

/** @param maxFaults how many faults the successors in the result may have */
export async function run(
  { name, scenario, setup }: Target,
  schedule: Schedule,
  { maxFaults = 0, hasTimeline = false } = {},
): Promise<Result> {
  const timeline = hasTimeline ? new Timeline(() => scheduler.nowMs) : undefined;
  const scheduler = new Scheduler(schedule, maxFaults, timeline);
  const world = new World(scheduler, setup);
  current = world;
  ids.reseed(1);
  scenario.create(world);
  let violation: string | undefined;
  try {
    await world.play();
  } catch (error) {
    if (!(error instanceof Violation))
      throw new Error(
        `The explorer has failed in:\nscenario: ${name}\n${schedule.map(formatFault).join('\n')}`,
        { cause: error },
      );
    violation = error.message;
    // The abandoned processes finish their step now, so that it doesn't draw IDs or fail a check in the next run.
    await new Promise(setImmediate);
  }
  return {
    violation,
    exceptions: world.checks.exceptions,
    events: scheduler.events,
    successors: scheduler.successors,
    missedFaults: scheduler.missedFaults.map(formatFault),
    missedEndings: scheduler.missedEndings.map(formatFault),
    timeline,
  };
}
