/** The part of a lock's page that is about its job: the status, the buttons and the last ticks. */

import { element } from './dom.js';
import {
  BUTTON_LABELS,
  explainJob,
  nextTickPart,
  OUTCOMES,
  PERMISSION_NOTE,
  pausePart,
  statusPart,
} from './jobs.js';
import { age } from './running.js';
import { errorPart, who } from './sentences.js';
import { authorText, countText, measuredText, printable, sentenceCase, tickText } from './text.js';

/** @import { Choices, Job, LockPage, PastTick, RunRequest, Verb } from './api.js' */

/** The height of the chart, and the room for each bar, in the units of its SVG. */
const [HEIGHT, STEP] = [60, 20];
/** How many ticks the store keeps. */
const HISTORY_LENGTH = 20;
const ASLEEP_NOTE =
  'Without pollMs, its instances sleep until the next tick. To run it before that, ask for the run, and then restart one of them.';

/**
 * @param {Job} job
 * @param {LockPage} page
 * @returns {HTMLElement[]}
 */
export function jobParts(job, { history = [], choices, expiredRequest }) {
  const { words, request, extraRun, lastExtraRun, running, needsAttention } = job;
  /** @param {...(Node | string)} text */
  const line = (...text) => element('p', {}, ...text);
  const parts = needsAttention ? explainJob(job, Number.POSITIVE_INFINITY) : [];
  if (!needsAttention) {
    if (job.status === 'paused') parts.push(pausePart(job));
    if (running !== null)
      parts.push(line(who(running.owner), ' has been running it for ', age(running.startMs), '.'));
    if (words.advice !== undefined) parts.push(element('p', { class: 'advice' }, words.advice));
  }
  if (request !== undefined) {
    const advice = request.asleep
      ? ' The instances are asleep, so restart one to start it before the next tick.'
      : '';
    parts.push(line(`${authorText(request.by)} has asked for a run, which has not started yet.${advice}`));
  }
  if (expiredRequest !== undefined)
    parts.push(line('The last request for a run has expired, because no instance took it in time.'));
  if (extraRun !== undefined)
    parts.push(line(who(extraRun.owner), ` is running the tick ${tickText(extraRun.tickMs)} again.`));
  if (lastExtraRun !== undefined) {
    const ending = lastExtraRun.outcome === 'succeeded' ? 'has succeeded' : 'has failed';
    parts.push(line(`An extra run of the tick ${tickText(lastExtraRun.tickMs)} ${ending}.`));
  }
  if (words.schedule !== '') parts.push(line(`Schedule: ${printable(words.schedule)}.`));
  const next = nextTickPart(job);
  if (next !== undefined) parts.push(line(words.owed === '' ? 'Next tick: ' : 'Backlog: ', next, '.'));

  const verbs = job.mayBreak && choices !== undefined ? verbsFor(job) : [];
  const buttons = verbs.map((verb) => button(verb, job, choices?.refusals[verb] === undefined));
  // The line about a pending request already says why there can't be another.
  const unexplained = verbs.filter((verb) => verb !== 'run' || request === undefined);
  const notes =
    choices === undefined ? [] : job.mayBreak ? obstacles(unexplained, choices) : [PERMISSION_NOTE];
  parts.push(...notes.map((note) => element('p', { class: 'quiet advice' }, note)));
  return [
    element(
      'section',
      { id: 'job', class: 'card', 'data-key': 'job' },
      element(
        'div',
        { class: 'bar' },
        element('h2', {}, 'Job'),
        statusPart(job),
        ...(buttons.length > 0 ? [element('div', { class: 'job-actions' }, ...buttons)] : []),
      ),
      ...parts,
    ),
    element(
      'section',
      { id: 'ticks', class: 'card', 'data-key': 'ticks' },
      element('h2', {}, history.length === 0 ? 'No tick has run' : 'Last ticks'),
      ...chartOf(history.filter(({ untilMs }) => untilMs === undefined).toReversed()),
      element('ol', {}, ...(expiredRequest ? [expiredPart(expiredRequest)] : []), ...history.map(tickPart)),
    ),
  ];
}

/** What the page shows instead of a job that has gone while the user was looking at it. */
export function removedJobPart() {
  return element(
    'section',
    { id: 'job', class: 'card', 'data-key': 'job' },
    element('h2', {}, 'This job has been removed'),
    element('p', {}, 'Its history is gone too. If an instance still schedules or calls it, it comes back.'),
  );
}

/**
 * The actions that would change something. Whether the job accepts them is the server's decision.
 *
 * @param {Job} job
 * @returns {Verb[]}
 */
function verbsFor({ status, pause, words }) {
  const isPaused = status === 'paused';
  /** @type {[Verb, boolean][]} */
  const verbs = [
    ['resume', isPaused],
    ['pause', !isPaused || pause?.untilMs !== undefined],
    ['run', true],
    ['skip', words.owed !== ''],
    ['remove', true],
  ];
  return verbs.filter(([, isUseful]) => isUseful).map(([verb]) => verb);
}

/**
 * Says why some buttons don't work, or what else they need.
 *
 * @param {readonly Verb[]} verbs
 * @param {Choices} choices
 */
function obstacles(verbs, { refusals, asleep }) {
  const list = new Intl.ListFormat('en-GB', { type: 'disjunction' });
  const notes = [...Map.groupBy(verbs, (verb) => refusals[verb])].flatMap(([refusal, refused]) =>
    refusal === undefined ? [] : [`You can’t ${list.format(refused)} it. ${printable(refusal)}`],
  );
  return asleep ? [...notes, ASLEEP_NOTE] : notes;
}

/**
 * A button that doesn't work stays in its place, or the others would move under the mouse with each run.
 *
 * @param {Verb} verb
 * @param {Job} job
 * @param {boolean} isPossible
 */
function button(verb, { status }, isPossible) {
  const label = verb === 'pause' && status === 'paused' ? 'Extend the pause …' : BUTTON_LABELS[verb];
  // The key keeps a "Pause" that the user is aiming at from turning into another button.
  const attributes = { 'data-action': verb, 'data-key': label, 'aria-disabled': String(!isPossible) };
  return element('button', { type: 'button', class: 'operate', ...attributes }, label);
}

/**
 * Draws a bar for each run. The list below it has the same facts in words.
 *
 * @param {readonly PastTick[]} runs the oldest first
 * @returns {Element[]}
 */
function chartOf(runs) {
  // A run that was lost or is in progress has no duration.
  if (runs.every(({ durationMs }) => durationMs === null)) return [];
  const longestMs = Math.max(...runs.map(({ durationMs }) => durationMs ?? 0));
  const bars = runs.map(({ outcome, durationMs, tickMs }, i) => {
    const height = Math.max(4, (HEIGHT * (durationMs ?? 0)) / (longestMs || 1));
    const bar = svg('rect', { class: outcome, x: i * STEP, y: HEIGHT - height, width: STEP - 4, height });
    bar.append(svg('title', {}, `${tickText(tickMs)}: ${OUTCOMES[outcome]}, ${measuredText(durationMs)}`));
    return bar;
  });
  const caption = `Duration of each run, oldest first. The longest took ${measuredText(longestMs)}.`;
  const viewBox = `0 0 ${Math.max(HISTORY_LENGTH, runs.length) * STEP} ${HEIGHT}`;
  return [
    svg('svg', { class: 'durations', viewBox, preserveAspectRatio: 'none', 'aria-hidden': 'true' }, ...bars),
    element('p', { class: 'quiet advice' }, caption),
  ];
}

/**
 * @param {string} tag
 * @param {Readonly<Record<string, string | number>>} attributes
 * @param {...(Node | string)} children
 */
function svg(tag, attributes, ...children) {
  const made = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, String(value));
  made.append(...children);
  return made;
}

/** @param {RunRequest} request */
function expiredPart({ tickMs, by }) {
  const when = tickMs === undefined ? '' : `${tickText(tickMs)} `;
  return element(
    'li',
    { class: 'tick' },
    element('p', {}, when, element('span', { class: 'risk' }, 'Request expired')),
    element('p', { class: 'quiet advice' }, `requested by ${authorText(by)}`),
  );
}

/** @param {PastTick} tick */
function tickPart({ tickMs, untilMs, outcome, attempts, durationMs, owner, request, error, reason }) {
  const isRange = untilMs !== undefined;
  const when =
    isRange && untilMs !== tickMs ? `${tickText(tickMs)} to ${tickText(untilMs)}` : tickText(tickMs);
  const facts = [
    ...(durationMs === null ? [] : [measuredText(durationMs)]),
    ...(attempts > 1 ? [countText(attempts, 'attempt')] : []),
    ...(request === undefined ? [] : [`requested by ${authorText(request.by)}`]),
    ...(reason === undefined ? [] : [outcome === 'skipped' ? authorText(reason) : `“${printable(reason)}”`]),
  ];
  const isBad = ['failed', 'lost', 'dropped', 'missed'].includes(outcome);
  return element(
    'li',
    { class: 'tick' },
    element(
      'p',
      {},
      `${when} `,
      element('span', { class: isBad ? 'risk' : '' }, sentenceCase(OUTCOMES[outcome])),
    ),
    element(
      'p',
      { class: 'quiet advice' },
      ...(isRange ? [] : [who(owner), facts.length > 0 ? ' · ' : '']),
      facts.join(' · '),
    ),
    ...(error === undefined ? [] : [errorPart(error)]),
  );
}
