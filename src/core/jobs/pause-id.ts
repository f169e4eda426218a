import type { Pause } from './job.ts';
import { isPaused } from './owed.ts';

/** Identifies the pause that is in effect, or the lack of one. It changes with anything that an operator reads about the pause. */
export function pauseIdOf(pause: Pause | undefined, nowMs: number): string {
  return isPaused(pause, nowMs)
    ? JSON.stringify([pause?.sinceMs, pause?.untilMs, pause?.by, pause?.reason])
    : 'none';
}
