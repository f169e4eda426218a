import type { Owner } from '../../core/records.ts';
import type { Survey } from '../../node/survey.ts';
import type { Incident } from '../../protocol/incidents.ts';
import { processName } from './warnings.ts';

/**
 * Remembers when each process that lost a lease was last seen active in the store. An active client knows that its session has
 * ended (C1). A single scan isn't enough, because a healthy process may hold no lock at that moment.
 */
export class SignsOfLife {
  #lastActiveMs = new Map<string | undefined, number>();

  /** @param surveyedAtMs when the survey read the locks, in ms since the epoch */
  note({ locks, losses, jobs }: Survey, surveyedAtMs: number): void {
    const names = losses.map(({ owner }) => processName(owner)).filter((name) => name !== undefined);
    const lastMs = new Map<string | undefined, number>(
      names.map((name) => [name, this.#lastActiveMs.get(name) ?? 0]),
    );
    const markActive = (owner: Owner, atMs: number) => {
      const name = processName(owner);
      if (atMs > (lastMs.get(name) ?? atMs)) lastMs.set(name, atMs);
    };
    // A grant is no sign of life, because the store also passes a lock to a waiter that has died. Only renewals and results are.
    for (const { owner, ttlMs, leftMs, lockDelay } of locks.flatMap(({ holders }) => holders))
      if (!lockDelay) markActive(owner, surveyedAtMs - (ttlMs - (leftMs ?? 0)));
    for (const { lastRun } of jobs)
      if (lastRun?.durationMs != null) markActive(lastRun.owner, lastRun.startMs + lastRun.durationMs);
    this.#lastActiveMs = lastMs;
  }

  /**
   * Whether a process with the holder's host and pid has been active since its lease expired. That is either the holder, which
   * then knows, or its successor after a restart. Forced releases don't count, because they often target a hung callback in a
   * live process.
   */
  isKnown(incident: Incident): boolean {
    if (incident.kind !== 'lost' || incident.by !== null) return false;
    return (this.#lastActiveMs.get(processName(incident.owner)) ?? 0) >= incident.atMs;
  }
}
