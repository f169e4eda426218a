/** The part of a lock's page that is about its job: the status, the buttons and the last ticks. */

import { element } from './dom.js';
import { explainJob, nextTickPart, OUTCOMES, pausePart, statusPart } from './jobs.js';
import { age } from './running.js';
import { errorPart, who } from './sentences.js';
import { authorText, countText, measuredText, printable, sentenceCase, tickText } from './text.js';

/** @import { Job, PastTick } from './api.js' */

/** The height of the chart, and the room for each bar, in the units of its SVG. */
const [HEIGHT, STEP] = [60, 20];
/** How many ticks the store keeps. */
const HISTORY_LENGTH = 20;

/**
 * @param {Job} job
 * @param {readonly PastTick[]} history
 * @param {boolean} mayBreak
 * @returns {HTMLElement[]}
 */
export function jobParts(job, history, mayBreak) {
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
    const advice = request.asleep ? ' The instances are asleep, so restart one to start it.' : '';
    parts.push(line(`${authorText(request.by)} has asked for a run, which has not started yet.${advice}`));
  }
  if (extraRun !== undefined)
    parts.push(line(who(extraRun.owner), ` is running the tick ${tickText(extraRun.tickMs)} again.`));
  if (lastExtraRun !== undefined) {
    const ending = lastExtraRun.outcome === 'succeeded' ? 'has succeeded' : 'has not succeeded';
    parts.push(line(`An extra run of the tick ${tickText(lastExtraRun.tickMs)} ${ending}.`));
  }
  if (words.schedule !== '') parts.push(line(`Schedule: ${printable(words.schedule)}.`));
  const next = nextTickPart(job);
  if (next !== undefined) parts.push(line(words.owed === '' ? 'Next tick: ' : 'Backlog: ', next, '.'));

  const buttons = mayBreak ? buttonsFor(job, history) : [];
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
      element('ol', {}, ...history.map(tickPart)),
    ),
  ];
}

/**
 * Only offers what the job would accept.
 *
 * @param {Job} job
 * @param {readonly PastTick[]} history
 */
function buttonsFor({ status, schedule, pause, words }, history) {
  if (status === 'unknown' || pause?.renamedTo !== undefined) return [];
  const buttons = [status === 'paused' ? button('resume', 'Resume …') : button('pause', 'Pause …')];
  if (schedule === undefined) return buttons;
  const owes = words.owed !== '';
  if (status !== 'paused' && status !== 'stopped' && (owes || history.length > 0))
    buttons.push(button('run', 'Run again …'));
  return owes ? [...buttons, button('skip', 'Skip what it owes …')] : buttons;
}

/**
 * @param {'pause' | 'resume' | 'run' | 'skip'} action
 * @param {string} label
 */
function button(action, label) {
  // The key keeps a "Pause" that the user is aiming at from turning into "Resume".
  return element(
    'button',
    { type: 'button', class: 'operate', 'data-action': action, 'data-key': action },
    label,
  );
}

/**
 * Draws a bar for each run. The list below it has the same facts in words.
 *
 * @param {readonly PastTick[]} runs the oldest first
 * @returns {Element[]}
 */
function chartOf(runs) {
  if (runs.length === 0) return [];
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

/** @param {PastTick} tick */
function tickPart({ tickMs, untilMs, outcome, attempts, durationMs, owner, request, error, reason }) {
  const isRange = untilMs !== undefined;
  const when =
    isRange && untilMs !== tickMs ? `${tickText(tickMs)} to ${tickText(untilMs)}` : tickText(tickMs);
  const facts = [
    ...(durationMs === null ? [] : [measuredText(durationMs)]),
    ...(attempts > 1 ? [countText(attempts, 'attempt')] : []),
    ...(request === undefined ? [] : [`requested by ${authorText(request.by)}`]),
    ...(reason === undefined ? [] : [`“${printable(reason)}”`]),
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
