import { type Clock, repeat } from '../../clock.ts';

const REFRESH_MS = 1000;
const CLEAR_LINE = '\r\u001b[K';

/**
 * Shows that a measurement is running. In a terminal, it is a line that counts the seconds. In a log, it is one plain line.
 *
 * @param forMs how long the measurement takes, in ms.
 * @returns a function that stops counting and clears the line.
 */
export function showProgress(
  clock: Clock,
  forMs: number,
  stream: { readonly isTTY?: boolean; write(text: string): unknown },
): () => void {
  const all = Math.ceil(forMs / 1000);
  if (stream.isTTY !== true) {
    stream.write(`pawl: Measuring this machine for ${all} s.\n`);
    return () => {};
  }

  const startedAtMs = clock.monotonicMs();
  const show = () => {
    const seconds = Math.min(all, Math.floor((clock.monotonicMs() - startedAtMs) / 1000));
    stream.write(`${CLEAR_LINE}Measuring this machine: ${seconds} of ${all} s`);
  };
  show();
  const timer = repeat(clock, REFRESH_MS, show);
  return () => {
    timer.cancel();
    stream.write(CLEAR_LINE);
  };
}
