/** The view of scheduled jobs, and the sentences about a job that needs attention. */

import { byId, element, setText, show } from './dom.js';
import { cell, cellOr, lockLink } from './lock-table.js';
import { age, due } from './running.js';
import { danger, errorPart, who } from './sentences.js';
import {
  ageText,
  authorText,
  countText,
  measuredText,
  ownerText,
  printable,
  sentenceCase,
  shortened,
  tickText,
} from './text.js';

/** @import { Job, JobsPage, PastTick, Verb } from './api.js' */

/** A warning truncates an error after this many characters. The table shows all of it. */
const MAX_ERROR_LENGTH = 160;
const PARTIAL_NOTE = 'Your access token only covers some names, so other jobs may be failing.';
/** @type {Readonly<Record<PastTick['outcome'], string>>} */
export const OUTCOMES = {
  running: 'running',
  succeeded: 'succeeded',
  failed: 'failed',
  lost: 'lost its lock',
  unknown: 'finished',
  dropped: 'dropped as too late',
  missed: 'missed',
  paused: 'skipped by a pause',
  skipped: 'skipped by an operator',
};
/** @type {Readonly<Record<Verb, string>>} */
export const BUTTON_LABELS = {
  pause: 'Pause …',
  resume: 'Resume …',
  run: 'Run again …',
  skip: 'Skip what it owes …',
  remove: 'Remove …',
};
export const PERMISSION_NOTE =
  'You need the break permission to pause, resume, run, skip or remove this job.';
/** @type {Readonly<Record<string, string>>} */
const HEADLINES = {
  stopped: 'This job has stopped.',
  late: 'This job is late.',
  paused: 'This job has been paused for over a day.',
  retrying: 'This job has failed, and is being retried.',
};

/**
 * @param {JobsPage} page
 * @param {string} search
 */
export function showJobs({ found, jobs, readsAll }, search) {
  show(byId('job-rows', HTMLElement), ...jobs.map(rowOf));
  byId('job-table', HTMLElement).hidden = jobs.length === 0;
  const empty = byId('no-jobs', HTMLElement);
  empty.hidden = found > 0;
  if (search !== '')
    show(empty, `No job matches “${printable(search)}”.${readsAll ? '' : ` ${PARTIAL_NOTE}`}`);
  else
    show(
      empty,
      ...(readsAll ? firstJobHint() : [element('h3', {}, 'No job that you may read has run'), PARTIAL_NOTE]),
    );
  const count = `${countText(found, 'job')}${readsAll ? '' : `. ${PARTIAL_NOTE}`}`;
  setText(byId('job-count', HTMLElement), found === 0 ? '' : count);
}

function firstJobHint() {
  /** @param {string} text */
  const code = (text) => element('code', {}, text);
  return [
    element('h3', {}, 'No job has run'),
    element(
      'p',
      {},
      'A job appears here when ',
      code('pawl.every'),
      ' schedules it, or after its first run with ',
      code('pawl.oncePer'),
      ' or ',
      code('pawl run --tick-every'),
      '.',
    ),
  ];
}

/**
 * The status comes from the server, in the words of `pawl jobs`.
 *
 * @param {Job} job
 */
export function statusPart({ status, needsAttention, words }) {
  const tone = !needsAttention ? '' : status === 'late' || status === 'paused' ? 'overdue' : 'risk';
  return element('span', { class: `status ${tone}` }, sentenceCase(words.status));
}

/**
 * Explains why a job needs attention, and what to do.
 *
 * @param {Job} job
 * @param {number} [maxErrorLength]
 * @returns {HTMLElement[]}
 */
export function explainJob(job, maxErrorLength = MAX_ERROR_LENGTH) {
  const { status, lastRun, running, overdue, lastSuccessMs, words } = job;
  const failure = hasFailed(job)
    ? 'The last run of this job failed.'
    : 'The last tick of this job was dropped as too late.';
  const parts = [danger(HEADLINES[status] ?? failure)];
  if (status === 'paused') parts.push(pausePart(job));
  else if (lastRun !== null && hasFailed(job)) {
    const { outcome, owner, startMs, error } = lastRun;
    const ending =
      outcome === 'lost'
        ? ` ago, which lost its lock. ${printable(words.loss ?? '')}`
        : ' ago, which failed.';
    parts.push(element('p', {}, who(owner), ' started a run ', age(startMs), ending));
    if (error !== undefined) parts.push(errorPart(shortened(error, maxErrorLength)));
  }
  if (overdue) {
    const last =
      lastSuccessMs === null ? ['It has never succeeded.'] : ['It last succeeded ', ago(lastSuccessMs), '.'];
    const { nextTickMs, overdueAfterMs } = job;
    const limit =
      overdueAfterMs === null || status === 'paused'
        ? ''
        : ` It should succeed at least every ${ageText(overdueAfterMs)}.`;
    const owed =
      words.owed === '' || nextTickMs === undefined
        ? ''
        : ` It owes ${owedText(job)}, from ${tickText(nextTickMs)}.`;
    parts.push(element('p', {}, ...last, owed || limit));
  }
  if (running !== null)
    parts.push(element('p', {}, who(running.owner), ' has been running it for ', age(running.startMs), '.'));
  if (words.advice !== undefined) parts.push(element('p', { class: 'advice' }, words.advice));
  return parts;
}

/**
 * The button for a job's advice in a list. It leads to the job's page, and opens the dialog there.
 *
 * @param {Job} job
 * @returns {HTMLElement[]}
 */
export function advisedButton({ name, advised, mayBreak }) {
  if (advised === undefined) return [];
  if (!mayBreak) return [element('p', { class: 'quiet advice' }, PERMISSION_NOTE)];
  const attributes = { type: 'button', class: 'advised', 'data-job': name, 'data-action': advised };
  return [element('p', { 'data-key': advised }, element('button', attributes, BUTTON_LABELS[advised]))];
}

/** @param {Job} job */
function hasFailed({ lastRun }) {
  return (lastRun?.outcome === 'failed' || lastRun?.outcome === 'lost') && lastRun.repaired !== true;
}

/** @param {Job} job a paused one */
export function pausePart({ pause }) {
  const { by = '', sinceMs = 0, untilMs, reason } = pause ?? {};
  return element(
    'p',
    { class: 'advice' },
    element('bdi', {}, authorText(by)),
    ' paused it ',
    ago(sinceMs),
    ...(reason === undefined ? ['. '] : [': “', element('bdi', {}, printable(reason)), '”. ']),
    ...(untilMs === undefined ? ['The pause has no end.'] : ['The pause ends ', due(untilMs), '.']),
  );
}

/** @param {Job} job one that owes ticks */
function owedText({ words: { owed } }) {
  return owed === '?' ? 'an unknown number of ticks' : `${owed} ${owed === '1' ? 'tick' : 'ticks'}`;
}

/**
 * How many ticks a job owes, or else when its next one is.
 *
 * @param {Job} job
 * @returns {HTMLElement | undefined}
 */
export function nextTickPart(job) {
  const { status, nextTickMs, words } = job;
  if (words.owed !== '') return element('span', {}, `${owedText(job)} owed`);
  return nextTickMs === undefined || status === 'paused' ? undefined : due(nextTickMs);
}

/** @param {Job} job */
function rowOf(job) {
  const { name, status, running, lastRun, lastExtraRun, lastSuccessMs, needsAttention, words } = job;
  // A run by hand only takes the place of the last one if it hides no failure.
  const isLatest = lastRun?.repaired || (lastExtraRun?.outcome === 'succeeded' && status !== 'failed');
  const endedRun = (isLatest && lastExtraRun) || lastRun;
  const title = element('th', { scope: 'row', class: 'name' }, lockLink(name));
  if (words.schedule !== '') title.append(element('p', { class: 'kind' }, printable(words.schedule)));
  if (lastRun?.error !== undefined && hasFailed(job)) title.append(errorPart(lastRun.error));
  const state = element('div', {}, statusPart(job));
  if (status === 'paused') state.append(pausePart(job));
  for (const text of [hasFailed(job) ? words.loss : undefined, words.advice])
    if (text !== undefined) state.append(element('p', { class: 'advice' }, printable(text)));
  state.append(...advisedButton(job));
  return element(
    'tr',
    { 'data-key': name, class: needsAttention ? '' : 'calm' },
    title,
    cell('state', 'Status', state),
    cellOr('holder', 'Latest run', runPart(running ?? job.extraRun ?? null, endedRun)),
    cell(
      'number',
      'Last success',
      lastSuccessMs === null ? (status === 'unknown' ? '' : 'never') : ago(lastSuccessMs),
    ),
    cellOr('number', 'Next tick', nextTickPart(job)),
  );
}

/**
 * @param {Job['running']} running
 * @param {Job['lastRun']} lastRun
 */
function runPart(running, lastRun) {
  const run = running ?? lastRun;
  if (run === null) return undefined;
  const facts = ['started ', ago(run.startMs)];
  if (running === null && lastRun !== null) {
    const { outcome, durationMs } = lastRun;
    facts.push(`, ${OUTCOMES[outcome]}${durationMs === null ? '' : ` after ${measuredText(durationMs)}`}`);
  }
  return element(
    'div',
    {},
    element('bdi', {}, ownerText(run.owner)),
    element('p', { class: 'kind' }, ...facts),
  );
}

/** @param {number} atMs */
function ago(atMs) {
  return element('span', {}, age(atMs), ' ago');
}
