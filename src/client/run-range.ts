/** Runs a range of a job's ticks again, one after another. `runJob` and `pawl run-job` share it. */

import type { PastTick } from '../core/jobs/history.ts';
import { RUNNING } from '../core/jobs/requests.ts';
import { tickText } from '../core/jobs/ticks.ts';
import { JobRefusedError } from '../errors/index.ts';
import { invalidArgument } from '../errors/invalid-argument.ts';
import { type Clock, pause } from '../runtime/clock.ts';

/** How often to look whether a run has ended, in ms. */
const POLL_MS = 1000;

interface Range {
  readonly tickMs: number | undefined;
  readonly throughMs: number | undefined;
  readonly signal: AbortSignal | undefined;
  /** Asks for one tick, and resolves when its run has started. */
  start(tickMs: number | undefined): Promise<PastTick>;
  history(): Promise<readonly PastTick[]>;
}

/** Yields each run when it has started, and again when it has ended. It stops at a run that doesn't succeed, or when `signal` aborts. */
export async function* runRange(clock: Clock, range: Range): AsyncGenerator<PastTick, void, void> {
  const { throughMs, signal } = range;
  // With a wrong year, the range would run every tick up to the present before one is refused.
  if (throughMs !== undefined && throughMs > clock.wallMs())
    throw invalidArgument(
      'through',
      `The range ends at ${tickText(throughMs)}, which lies in the future, so none of it has run. Name a past tick as its end.`,
    );
  for (let run = await range.start(range.tickMs); ; run = await startNext(clock, range, run)) {
    const id = run.request?.id;
    yield run;
    if (run.outcome === 'running') {
      while (run.outcome === 'running') {
        await pause(clock, POLL_MS, signal);
        if (signal?.aborted) return;
        const ticks: readonly PastTick[] = await range.history();
        run = ticks.find(({ request }) => request?.id === id) ?? { ...run, outcome: 'unknown' };
      }
      yield run;
    }
    if (run.outcome !== 'succeeded' || isLastOf(run, throughMs)) return;
  }
}

/**
 * Each run names the tick that follows it, so a range also works for a schedule that is a function. If the job still owed this
 * tick, it catches up on the later ones by itself, and asking for those would run them twice.
 */
export function isLastOf({ nextMs = Infinity, extra }: PastTick, throughMs = -1): boolean {
  return nextMs > throughMs || !extra;
}

/** One of the schedule's own ticks can start between two ticks of the range, which then waits for its end. */
async function startNext(clock: Clock, range: Range, { nextMs }: PastTick): Promise<PastTick> {
  for (;;) {
    try {
      return await range.start(nextMs);
    } catch (error) {
      if (!(error instanceof JobRefusedError && error.message.endsWith(RUNNING))) throw error;
      await pause(clock, POLL_MS, range.signal);
    }
  }
}
