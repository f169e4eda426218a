/** The view of scheduled jobs, and the sentences about a job that needs attention. */

import { byId, element, setText, show } from './dom.js';
import { cell, cellOr, lockLink } from './lock-table.js';
import { age, due } from './running.js';
import { danger, errorPart, who } from './sentences.js';
import { ageText, countText, measuredText, ownerText, printable, shortened } from './text.js';

/** @import { Job, JobsPage } from './api.js' */

/** A warning truncates an error after this many characters. The table shows all of it. */
const MAX_ERROR_LENGTH = 160;
const PARTIAL_NOTE = 'Your access token only covers some names, so other jobs may be failing.';
const OUTCOMES = { succeeded: 'Succeeded', failed: 'Failed', lost: 'Lost its lock', unknown: 'Finished' };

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

/** @param {Job} job */
export function hasFailed({ lastRun }) {
  return lastRun?.outcome === 'failed' || lastRun?.outcome === 'lost';
}

/**
 * Explains why a job needs attention.
 *
 * @param {Job} job
 * @param {number} [maxErrorLength]
 * @returns {HTMLElement[]}
 */
export function explainJob(job, maxErrorLength = MAX_ERROR_LENGTH) {
  const { lastRun, running, overdue, overdueAfterMs, lastSuccessMs } = job;
  const parts = [];
  if (lastRun !== null && hasFailed(job)) {
    const { outcome, owner, startMs, error } = lastRun;
    const what =
      outcome === 'lost' ? 'The last run of this job lost its lock' : 'The last run of this job failed';
    parts.push(
      danger(what, overdue ? ', and the job is overdue.' : '.'),
      element('p', {}, who(owner), ' started it ', age(startMs), ' ago.'),
    );
    if (error !== undefined) parts.push(errorPart(shortened(error, maxErrorLength)));
  } else parts.push(danger('This job is overdue.'));
  if (overdue) {
    const last =
      lastSuccessMs === null
        ? ['It has never succeeded.']
        : ['It last succeeded ', age(lastSuccessMs), ' ago.'];
    parts.push(
      element('p', {}, ...last, ` It should succeed at least every ${ageText(overdueAfterMs ?? 0)}.`),
    );
  }
  if (running !== null)
    parts.push(element('p', {}, who(running.owner), ' has been running it for ', age(running.startMs), '.'));
  return parts;
}

/**
 * Describes a job on the page of its lock, which is otherwise empty between two runs.
 *
 * @param {Job} job
 */
export function jobPart(job) {
  const { lastRun, overdue, nextTickMs } = job;
  const lastRunPart =
    lastRun === null
      ? element('p', {}, 'No run has finished yet.')
      : element(
          'p',
          {},
          `Last run: ${OUTCOMES[lastRun.outcome]}. `,
          who(lastRun.owner),
          ' started it ',
          ago(lastRun.startMs),
          '.',
        );
  const parts = overdue || hasFailed(job) ? explainJob(job, Number.POSITIVE_INFINITY) : [lastRunPart];
  if (nextTickMs !== undefined) parts.push(element('p', {}, 'Next tick: ', due(nextTickMs), '.'));
  return element(
    'section',
    { id: 'job', class: 'card', 'data-key': 'job' },
    element('h2', {}, 'Job'),
    ...parts,
  );
}

/** @param {Job} job */
function rowOf(job) {
  const { name, running, lastRun, lastSuccessMs, overdue, nextTickMs } = job;
  const title = element('th', { scope: 'row', class: 'name' }, lockLink(name));
  if (lastRun?.error !== undefined) title.append(errorPart(lastRun.error));
  const state = element('span', { class: 'states' });
  if (running !== null) state.append(element('span', {}, 'Running'));
  if (lastRun !== null && (hasFailed(job) || (running === null && !overdue)))
    state.append(element('span', { class: hasFailed(job) ? 'risk' : 'safe' }, OUTCOMES[lastRun.outcome]));
  if (running === null && lastRun === null) state.append(element('span', {}, 'Not run yet'));
  if (overdue) state.append(element('span', { class: 'overdue' }, 'Overdue'));
  const run = running ?? lastRun;
  const holder = ownerText(run?.owner ?? null);
  const durationMs = lastRun?.durationMs ?? null;
  const duration =
    running !== null ? age(running.startMs) : durationMs === null ? undefined : measuredText(durationMs);
  return element(
    'tr',
    { 'data-key': name, class: overdue || hasFailed(job) ? '' : 'calm' },
    title,
    cell('state', 'State', state),
    cellOr('holder', 'Run by', run === null ? undefined : element('bdi', {}, holder)),
    cellOr('number', 'Started', run === null ? undefined : ago(run.startMs)),
    cellOr('number', 'Duration', duration),
    cell('number', 'Last success', lastSuccessMs === null ? 'never' : ago(lastSuccessMs)),
    cellOr('number', 'Next tick', nextTickMs === undefined ? undefined : due(nextTickMs)),
  );
}

/** @param {number} atMs */
function ago(atMs) {
  return element('span', {}, age(atMs), ' ago');
}
