import { type Clock, soon, type Timer } from './clock.ts';

/**
 * Calls `fire` once the process has been running for this many seconds. A pause of the process or a jump of a test's fake timers
 * only counts as one second, because the call had no chance to read the store's response in that time.
 */
export function afterRunningFor(clock: Clock, seconds: number, fire: () => void): Timer {
  let timer: Timer | undefined;
  let isCanceled = false;
  const countDown = (left: number) => {
    if (isCanceled) return;
    if (left === 0) return fire();
    // A jump also fires the timers that are set during it, but runs no microtask until it is over.
    timer = clock.setTimer(1000, () => soon(() => countDown(left - 1)), { keepProcess: false });
  };
  countDown(seconds);
  return {
    cancel: () => {
      isCanceled = true;
      timer?.cancel();
    },
  };
}
