import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { availableParallelism, cpus } from 'node:os';

/** Linux counts the processor time of a process in hundredths of a second. */
const TICKS_PER_SECOND = 100;

/** The processor time that a process has used until now, in microseconds. Linux only. */
export function processorTimeUs(pid: number): number {
  // The second field is the program's name in parentheses. The name can contain spaces, so read only what follows it.
  const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)?.split(' ') ?? [];
  return ((Number(fields[11]) + Number(fields[12])) * 1e6) / TICKS_PER_SECOND;
}

/** The processor time that the whole machine has used until now, in microseconds. */
export function machineTimeUs(): number {
  return cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys + times.irq, 0) * 1000;
}

/**
 * Runs `work` while all given processes share one processor. If only one request runs at a time, the result would otherwise
 * depend on how the scheduler spreads the processes.
 */
export async function onOneProcessor<T>(pids: readonly number[], work: () => Promise<T>): Promise<T> {
  const pin = (processors: string) => {
    for (const pid of pids) execFileSync('taskset', ['-acp', processors, `${pid}`], { stdio: 'ignore' });
  };
  pin('0');
  try {
    return await work();
  } finally {
    pin(`0-${availableParallelism() - 1}`);
  }
}
