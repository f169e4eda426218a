import { createHash } from 'node:crypto';
import type { JobState } from '../../core/jobs.ts';
import type { Owner } from '../../core/records.ts';
import type { SurveyedLock } from '../../node/survey.ts';
import { gravityOf } from '../../node/troubles.ts';
import { TRACEPARENT } from '../../protocol/tracer.ts';
import type { Trouble } from '../../protocol/troubles.ts';
import { groupBy } from '../../runtime/builtins.ts';

/** A lock, and why it needs attention. */
export interface Judged {
  readonly lock: SurveyedLock;
  readonly troubles: readonly Trouble[];
}

interface Case {
  readonly lock: SurveyedLock;
  readonly trouble: Trouble;
}

/** One trouble of one holder, which can affect many locks. `lock` and `trouble` stand for all of them. */
export interface Warning extends Case {
  readonly id: string;
  readonly locks: number;
  readonly search: string;
}

/** Names the process of a holder. Its other labels can differ from lock to lock. `''` if the holder has no labels. */
export function holderName({ [TRACEPARENT]: _, ...labels }: Owner): string {
  const { host, pid } = labels;
  if (host !== undefined && pid !== undefined) return `${host} · pid ${pid}`;
  return Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join(' · ');
}

/** Joins the troubles that have the same holder and cause. @returns the worst first */
export function warningsOf(judged: readonly Judged[]): Warning[] {
  const cases = judged.flatMap(({ lock, troubles }) => troubles.map((trouble) => ({ lock, trouble })));
  return [...groupBy(cases, causeOf)]
    .map(([cause, group]) => {
      const newest = group.reduce((a, b) => (momentOf(b) > momentOf(a) ? b : a));
      const { lock, trouble } = tellingOf(group, newest);
      const search = 'owner' in trouble ? holderName(trouble.owner) : '';
      const locks = new Set(group.map((each) => each.lock.name)).size;
      return { id: idOf(cause, momentOf(newest)), lock, trouble, locks, search };
    })
    .sort((a, b) => gravityOf([b.trouble]) - gravityOf([a.trouble]));
}

/** A job's warning is a new one after each further run. */
export function jobWarningId({ name, lastRun, overdue }: JobState): string {
  return idOf(name, lastRun?.startMs, overdue);
}

function causeOf({ lock, trouble }: Case): string {
  if (trouble.kind === 'behind') return trouble.kind;
  const holder = trouble.kind === 'queue' ? '' : holderName(trouble.owner);
  const force = trouble.kind === 'lost' ? [trouble.by, trouble.reason] : [];
  // Holders without labels cannot be told apart.
  return JSON.stringify([trouble.kind, holder, holder === '' ? lock.name : '', ...force]);
}

/** Grows when the same holder has a new trouble, so that a dismissed warning comes back. */
function momentOf({ trouble }: Case): number {
  if (trouble.kind === 'lost') return trouble.atMs;
  return trouble.kind === 'late' ? Number(trouble.token) : 0;
}

/** Picks the case that says most: a refused write, or else a lock that somebody holds again. */
function tellingOf(group: readonly Case[], newest: Case): Case {
  const last = newest.trouble;
  if (last.kind !== 'lost') return newest;
  // A refusal from before the newest lease began says nothing about that lease.
  const together = group.filter((each) => momentOf(each) === last.atMs || momentOf(each) > last.sinceMs);
  return (
    together.find(({ trouble }) => trouble.kind === 'lost' && trouble.refusedAtMs !== null) ??
    together.find(({ lock }) => lock.holders.some(({ lockDelay }) => !lockDelay)) ??
    newest
  );
}

/** A browser stores the ids of dismissed warnings, so an id contains no name. */
function idOf(...parts: unknown[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 16);
}
