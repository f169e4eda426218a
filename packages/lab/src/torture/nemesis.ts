import { setTimeout as sleep } from 'node:timers/promises';
import { nowMs } from './machine-time.ts';
import type { Run } from './run.ts';
import type { Servers } from './targets.ts';
import type { WorkerProcess } from './worker-process.ts';

/** A fault hits a holder only if the holder will not write within this time, in ms. */
const AIM_MS = 5;
/** How long to wait until the last output of a paused process has arrived, in ms. */
const HEARD_MS = 30;
const CUT_MS = 1000;
/** A small CPU quota, as in a container: the process runs for 10 ms of each 100 ms, and is paused for the rest. */
const [QUOTA_MS, PERIOD_MS] = [10, 100];
const THROTTLED_MS = 2000;
/** The time between two faults, in ms. */
const PEACE_MS = 300;
/** How long to wait until a client gets the lock, in ms. This is longer than any TTL. */
const STUCK_LIMIT_MS = 12_000;

/** How long a holder is paused, as a multiple of the TTL. */
const STOP_TTLS = 1.5;

/**
 * Injects one fault after the other. Each fault hits all runs at the same time. This ends after `forMs`, but each kind of fault
 * happens at least once.
 */
export async function torment(
  runs: readonly Run[],
  servers: Servers,
  ttlMs: number,
  forMs: number,
): Promise<void> {
  const all = (injure: (run: Run) => Promise<void>) => () => Promise.all(runs.map(injure));
  const injuries = [
    all((run) => stopHolder(run, ttlMs)),
    all(killHolder),
    all(throttleHolder),
    ...(runs.some((run) => run.networked) ? [all(cutHolder)] : []),
    ...(servers.restart === undefined ? [] : [() => restart(runs, servers)]),
  ];
  const untilMs = nowMs() + forMs;
  for (let round = 0; round === 0 || nowMs() < untilMs; round += 1) {
    for (const injure of injuries) {
      if (round > 0 && nowMs() >= untilMs) break;
      await sleep(PEACE_MS);
      await injure();
      await Promise.all(runs.map((run) => run.progress(STUCK_LIMIT_MS)));
    }
  }
  await sleep(PEACE_MS);
}

/** Pauses the holder of the lock between its read and its write. The holder continues long after its lease has ended. */
async function stopHolder(run: Run, ttlMs: number): Promise<void> {
  const stopped = await seize(run);
  if (stopped === undefined) return;
  run.injuries.stops += 1;
  await sleep(ttlMs * STOP_TTLS - HEARD_MS);
  const resumedMs = nowMs();
  stopped.holder.signal('SIGCONT');
  // Reports of grants arrive a little late, so wait for them.
  await sleep(HEARD_MS);
  run.wedgesMs.push(Math.min(run.grantAfter(stopped.atMs) ?? resumedMs, resumedMs) - stopped.atMs);
}

/** Kills the holder of the lock between its read and its write. */
async function killHolder(run: Run): Promise<void> {
  const stopped = await seize(run);
  if (stopped === undefined) return;
  run.injuries.kills += 1;
  stopped.holder.kill();
  await run.progress(STUCK_LIMIT_MS, stopped.atMs);
  run.wedgesMs.push((run.grantAfter(stopped.atMs) ?? nowMs()) - stopped.atMs);
}

/**
 * Slows down the holder of the lock between its read and its write. For two seconds, the holder runs only a tenth of the time.
 */
async function throttleHolder(run: Run): Promise<void> {
  const stopped = await seize(run);
  if (stopped === undefined) return;
  run.injuries.throttles += 1;
  for (const untilMs = nowMs() + THROTTLED_MS; nowMs() < untilMs;) {
    stopped.holder.signal('SIGSTOP');
    await sleep(PERIOD_MS - QUOTA_MS);
    stopped.holder.signal('SIGCONT');
    await sleep(QUOTA_MS);
  }
}

/** Cuts the network connections of the holder between its read and its write. The process of the holder continues. */
async function cutHolder(run: Run): Promise<void> {
  let holder: WorkerProcess | undefined;
  await run.atHolder(AIM_MS, STUCK_LIMIT_MS, (worker) => {
    worker.cut();
    holder = worker;
  });
  if (holder === undefined) return;
  run.injuries.cuts += 1;
  await sleep(CUT_MS);
  holder.mend();
}

async function restart(runs: readonly Run[], servers: Servers): Promise<void> {
  await servers.restart?.();
  for (const run of runs) run.injuries.restarts += 1;
}

/** Pauses a holder between its read and its write. If the holder has written before the pause, tries again. */
async function seize(run: Run): Promise<{ holder: WorkerProcess; atMs: number } | undefined> {
  const untilMs = nowMs() + STUCK_LIMIT_MS;
  while (nowMs() < untilMs) {
    let stopped: { holder: WorkerProcess; atMs: number } | undefined;
    await run.atHolder(AIM_MS, untilMs - nowMs(), (holder) => {
      stopped = { holder, atMs: nowMs() };
      holder.signal('SIGSTOP');
    });
    if (stopped === undefined) return undefined;
    await sleep(HEARD_MS);
    if (stopped.holder.between) return stopped;
    stopped.holder.signal('SIGCONT');
  }
  return undefined;
}
