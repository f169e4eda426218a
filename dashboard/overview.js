/** The first page: a list of locks that need attention, and a table of all locks. */

import { linkTo } from './address.js';
import { byId, element, say, show } from './dom.js';
import { showRows } from './lock-table.js';
import { explain, WARNED_FOR } from './sentences.js';
import { countText, printable } from './text.js';

/** @import { View } from './address.js' */
/** @import { Overview } from './api.js' */

/** How many locks the table shows on one page. */
export const ROWS = 50;

/**
 * @param {Overview} seen
 * @param {View} view
 */
export function showOverview(seen, view) {
  const { nowMs, inUse, waiting, needAttention, attention, found, locks, complete } = seen;
  const isCalm = needAttention === 0;
  byId('attention', HTMLElement).classList.toggle('calm', isCalm);
  const title = isCalm
    ? 'Nothing needs attention'
    : countText(needAttention, 'lock needs attention', 'locks need attention');
  say(byId('attention-title', HTMLElement), title);
  document.title = isCalm ? 'Pawl' : `(${needAttention}) Pawl`;
  const waits = waiting === 0 ? 'nobody waits' : countText(waiting, 'program waits', 'programs wait');
  say(byId('summary', HTMLElement), `${countText(inUse, 'lock')} in use, ${waits}`);
  const reasons = attention.flatMap((row) => {
    const { name, troubles } = row;
    const [gravest] = troubles;
    if (gravest === undefined) return [];
    const text = printable(name);
    const link = element(
      'a',
      { class: 'lock-name', href: linkTo({ lock: name }), title: text },
      element('bdi', {}, text),
    );
    return [
      element(
        'li',
        { class: gravest.kind, 'data-key': name },
        link,
        element('div', {}, ...explain(gravest, row, nowMs)),
      ),
    ];
  });
  if (needAttention > attention.length)
    reasons.push(
      element(
        'li',
        { class: 'quiet' },
        `and ${countText(needAttention - attention.length)} more, first in the list below`,
      ),
    );
  if (attention.some(({ troubles }) => troubles[0]?.kind === 'lost'))
    reasons.push(element('li', { class: 'quiet' }, WARNED_FOR));
  show(byId('reasons', HTMLElement), ...reasons);

  showRows(byId('rows', HTMLElement), locks, nowMs);
  byId('table', HTMLElement).hidden = locks.length === 0;
  const isAll = view.find === '';
  say(byId('count', HTMLElement), isAll ? '' : countText(found, 'fits', 'fit'));
  byId('find', HTMLElement).hidden = isAll && found === 0;
  const empty = byId('empty', HTMLElement);
  empty.hidden = locks.length > 0;
  if (locks.length === 0) show(empty, ...(isAll && view.from === 0 ? firstLock() : nothingFound(view.find)));
  tellPages(found, complete, view);
}

/**
 * @param {number} found
 * @param {boolean} complete
 * @param {View} view
 */
function tellPages(found, complete, { from, find: search }) {
  const [back, next] = [byId('back', HTMLAnchorElement), byId('next', HTMLAnchorElement)];
  byId('pages', HTMLElement).hidden = from === 0 && found <= ROWS && complete;
  back.hidden = from === 0;
  next.hidden = from + ROWS >= found;
  back.href = linkTo({ find: search, from: Math.max(0, from - ROWS) });
  next.href = linkTo({ find: search, from: from + ROWS });
  const last = Math.min(from + ROWS, found);
  const rest = complete ? '' : ' There are more locks than one survey looks at: these are the first by name.';
  say(
    byId('page', HTMLElement),
    `${countText(Math.min(from + 1, last))} to ${countText(last)} of ${countText(found)}.${rest}`,
  );
}

/** What the page shows if no lock is in use: how to get a first lock. */
function firstLock() {
  const command = `npx pawl run my-first-lock --server ${location.origin} -- sleep 30`;
  return [
    element('h3', {}, 'No lock is in use'),
    element('p', {}, 'Take a first one. Run this in a terminal, and watch it appear here:'),
    element(
      'div',
      { class: 'command' },
      element('code', { id: 'command' }, command),
      element('button', { type: 'button', id: 'copy' }, 'Copy'),
    ),
  ];
}

/** @param {string} search */
function nothingFound(search) {
  const text = search === '' ? 'There are no more locks.' : `No lock or holder fits “${printable(search)}”.`;
  return [element('p', {}, text), element('a', { href: linkTo({}) }, 'Show all locks')];
}
