import { repeat, systemClock } from '../runtime/clock.ts';

/** How often to check whether npm's shell still runs, in ms. */
const POLL_INTERVAL_MS = 250;

/** Matches a script that calls the command `pawl`, but not a script where `pawl` is only part of a path. */
const CALLS_PAWL = /(^|[\s'"&|;])pawl['"]?(\s|$)/;

/** Whether this process comes from `npx pawl …`, or from a script of a package.json. */
export function isStartedByNpm(): boolean {
  return CALLS_PAWL.test(process.env.npm_lifecycle_script ?? '');
}

/**
 * Calls `onGone` if npm has started this process in a shell, and the shell ends before this process.
 *
 * npm runs `npx pawl …` and the scripts of a package.json in a shell. If npm gets SIGTERM or SIGINT, it passes the signal only to
 * the shell. The shell ends, and this process gets no signal.
 *
 * If npm has not started this process, the end of the parent process means nothing. For example, `nohup pawl run … &` must
 * continue.
 *
 * @returns a function that stops watching the shell.
 */
export function watchNpmShell(onGone: () => void): () => void {
  if (!isStartedByNpm()) return () => {};
  const shell = process.ppid;
  const timer = repeat(systemClock, POLL_INTERVAL_MS, () => {
    if (process.ppid === shell) return;
    timer.cancel();
    onGone();
  });
  return () => timer.cancel();
}
