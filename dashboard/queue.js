/** The queue on the page of a lock. Its front is always current, while later pages and searches are only read on request. */

import { linkTo } from './address.js';
import { isCandidate } from './api.js';
import { element } from './dom.js';
import { ROWS } from './overview.js';
import { age } from './running.js';
import { who } from './sentences.js';
import { ageText, countText, printable } from './text.js';

/** @import { View } from './address.js' */
/** @import { LockPage, QueuePage, Waiter } from './api.js' */

/** @typedef {QueuePage & { readAtMs: number }} ReadQueue the page or the search that the user has asked for */

/**
 * @param {LockPage} page
 * @param {View} view
 * @param {ReadQueue | undefined} read `undefined` for the front of the queue
 */
export function queuePart({ lock: { waiting }, waiters: front, holdUp }, view, read) {
  const waiters = read?.waiters ?? front.map((waiter, ahead) => ({ ...waiter, ahead }));
  const label = 'Find a waiter by its owner';
  const attributes = {
    id: 'find-waiter',
    class: 'find',
    type: 'search',
    'aria-label': label,
    placeholder: label,
  };
  const find = element('input', { ...attributes, autocomplete: 'off', maxlength: '1024', value: view.find });
  find.hidden = read === undefined && waiting <= front.length && document.activeElement?.id !== find.id;
  const title = waiting === 0 ? 'No waiters' : `${countText(waiting)} waiting`;
  return element(
    'section',
    { id: 'waiters', class: 'card waiters', 'data-key': 'waiters' },
    element('div', { class: 'bar' }, element('h2', { id: 'waiters-title', tabindex: '-1' }, title), find),
    element('p', { class: 'hold-up' }, holdUp ?? ''),
    element('p', { class: 'quiet' }, ...(read === undefined ? [] : readNote(read, view))),
    element('ol', {}, ...waiters.map((waiter) => waiterPart(waiter, read?.readAtMs))),
    pagesPart(view, waiters.length, read?.found ?? waiting),
  );
}

/**
 * @param {ReadQueue} read
 * @param {View} view
 */
function readNote({ found, readAtMs }, { find }) {
  return [
    find === '' ? '' : `${countText(found, 'waiter matches', 'waiters match')} “${printable(find)}”. `,
    'This list was read ',
    age(readAtMs),
    ' ago. ',
    element('button', { type: 'button', id: 'reread', class: 'plain' }, 'Read it again'),
  ];
}

/**
 * @param {Waiter & { ahead: number }} waiter
 * @param {number | undefined} readAtMs stops the waiter's clock, because it may have left the queue since
 */
function waiterPart({ mode, owner, sinceMs, permits, ahead }, readAtMs) {
  return element(
    'li',
    { 'data-place': countText(ahead + 1) },
    who(owner),
    isCandidate(owner) ? ' (standby)' : mode === 'shared' ? ' (shared)' : '',
    permits === undefined ? '' : `, with a limit of ${permits}`,
    ', for ',
    readAtMs === undefined ? age(sinceMs) : ageText(Math.max(0, readAtMs - sinceMs)),
  );
}

/**
 * @param {View} view
 * @param {number} shown
 * @param {number} found
 */
function pagesPart(view, shown, found) {
  const next = view.from + shown;
  /** @type {(rel: string, text: string, from: number) => HTMLElement} */
  const link = (rel, text, from) =>
    element('a', { rel, 'data-key': rel, href: linkTo({ ...view, from }) }, text);
  const more = element('span', { class: 'quiet' }, `and ${countText(found - next)} more behind them`);
  const pages = element(
    'nav',
    { class: 'pages', 'aria-label': 'Pages of the queue' },
    ...(view.from === 0 ? [] : [link('prev', 'Previous', Math.max(0, Math.min(view.from, found) - ROWS))]),
    ...(next < found ? [more, link('next', 'Next', next)] : []),
  );
  pages.hidden = pages.children.length === 0;
  return pages;
}
