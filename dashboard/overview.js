/** The first page: warnings, and a table of all locks. */

import { linkTo } from './address.js';
import { byId, element, setText, show } from './dom.js';
import { showGroups } from './groups.js';
import { showRows } from './lock-table.js';
import { onceNote } from './once.js';
import { countText, printable, scopeText } from './text.js';
import { showWarnings } from './warnings.js';

/** @import { View } from './address.js' */
/** @import { OncePage, Overview } from './api.js' */

/** How many locks the table shows on one page. */
export const ROWS = 50;

/**
 * @param {Overview} overview
 * @param {OncePage} once
 * @param {View} view
 */
export function showOverview(overview, once, view) {
  const { nowMs, inUse, waiting, found, foundJobs, locks, complete, readsAll } = overview;
  showWarnings(overview, once);
  show(byId('once-note', HTMLElement), ...onceNote(once));
  showGroups(overview.groups);
  setText(
    byId('summary', HTMLElement),
    `${countText(inUse, 'lock')} in use, ${countText(waiting, 'waiter')}${readsAll ? '' : '. Your access token only covers some of the store’s locks.'}`,
  );

  showRows(byId('rows', HTMLElement), locks, nowMs);
  byId('table', HTMLElement).hidden = locks.length === 0;
  const isAll = view.find === '';
  setText(
    byId('count', HTMLElement),
    isAll ? '' : countText(found, 'match', 'matches') + scopeText(overview),
  );
  const jobsLink = element(
    'a',
    { href: linkTo({ tab: 'jobs', find: view.find }) },
    `${countText(foundJobs, 'job matches', 'jobs match')} this search`,
  );
  show(byId('found-jobs', HTMLElement), ...(isAll || foundJobs === 0 ? [] : [jobsLink]));
  byId('find', HTMLElement).hidden = isAll && found + foundJobs === 0;
  const empty = byId('empty', HTMLElement);
  empty.hidden = locks.length > 0;
  if (locks.length === 0)
    show(empty, ...(isAll && readsAll ? firstLockHint() : nothingFound(view.find, scopeText(overview))));
  showPagination(byId('pages', HTMLElement), found, complete, view);
}

/**
 * @param {HTMLElement} pages
 * @param {number} found
 * @param {boolean} complete
 * @param {View} view
 */
export function showPagination(pages, found, complete, view) {
  const { from } = view;
  pages.hidden = from === 0 && found <= ROWS && complete;
  const last = Math.min(from + ROWS, found);
  const rest = complete
    ? ''
    : ' The store has more locks than the dashboard can read, so these are the first ones by name.';
  const range = `${countText(Math.min(from + 1, last))} to ${countText(last)} of ${countText(found)}.${rest}`;
  /**
   * @param {string} rel
   * @param {string} text
   * @param {number} to
   */
  const link = (rel, text, to) =>
    element('a', { rel, 'data-key': rel, href: linkTo({ ...view, from: to }) }, text);
  show(
    pages,
    ...(from === 0 ? [] : [link('prev', 'Previous', Math.max(0, from - ROWS))]),
    element('span', { class: 'quiet' }, range),
    ...(last < found ? [link('next', 'Next', last)] : []),
  );
}

/** What the page shows if no lock is in use: how to get a first lock. */
function firstLockHint() {
  const command = `pawl run my-first-lock --server ${location.origin} -- sleep 30`;
  return [
    element('h3', {}, 'No lock is in use'),
    element(
      'p',
      {},
      'To acquire your first lock, run this where Pawl is installed, and watch it appear here:',
    ),
    element(
      'div',
      { class: 'command' },
      element('code', { id: 'command' }, command),
      element('button', { type: 'button', id: 'copy' }, 'Copy'),
    ),
  ];
}

/**
 * @param {string} search
 * @param {string} scope
 */
function nothingFound(search, scope) {
  const text =
    search === ''
      ? `No lock is in use${scope}.`
      : `No lock, holder or waiter matches “${printable(search)}”${scope}.`;
  return [element('p', {}, text), element('a', { href: linkTo({}) }, 'Show all locks')];
}
