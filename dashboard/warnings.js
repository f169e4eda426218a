/** The warnings at the top of the first page. A dismissed warning stays hidden in this browser until it happens again. */

import { linkTo } from './address.js';
import { byId, element, setText, show } from './dom.js';
import { explainGroup } from './groups.js';
import { advisedButton, explainJob } from './jobs.js';
import { lockLink } from './lock-table.js';
import { onceWarnings } from './once.js';
import {
  danger,
  explain,
  explainKnownLoss,
  explainLosses,
  explainOldExpiry,
  isOldExpiry,
  WARNING_EXPIRY_NOTE,
} from './sentences.js';
import { countText, printable, scopeText } from './text.js';

/** @import { Group, OncePage, Overview, Warning } from './api.js' */

/** How many warnings the page shows at once. */
const MAX_SHOWN = 8;
/** How long a warning stays dismissed, in ms. */
const DISMISSED_MS = 24 * 3_600_000;
/** The prefix of the `localStorage` keys of dismissed warnings. Each value is the time at which the warning reappears. */
const KEY_PREFIX = 'pawl-dismissed-';

/** What the headline adds for each state of the runs of `once`, unless the server sees all of them. */
const ONCE_GAPS = {
  complete: undefined,
  absent: 'the runs of once are not checked',
  reading: 'the current runs of once are not known',
  partial: 'some runs of once are not known',
  unreadable: 'the runs of once can’t be read',
};
const UNKNOWN_STATE = 'The current state of your locks, jobs and runs of once is not known';

/** @type {[Overview, OncePage] | undefined} */
let lastShown;
let showsAll = false;
let isStale = false;

/**
 * @param {Overview} overview
 * @param {OncePage} once
 */
export function showWarnings(overview, once) {
  lastShown = [overview, once];
  isStale = false;
  render(overview, once);
}

/** Withdraws the headline until the next response, because the last one is too old to back it. */
export function showStaleHeadline() {
  isStale = true;
  showHeadline('unsure', UNKNOWN_STATE, '(?) Pawl');
}

/**
 * @param {'calm' | 'unsure' | 'warning'} mood only `calm` has a green tick
 * @param {string} text
 * @param {string} title of the window
 */
function showHeadline(mood, text, title) {
  for (const each of ['calm', 'unsure']) byId('attention', HTMLElement).classList.toggle(each, each === mood);
  setText(byId('attention-title', HTMLElement), text);
  document.title = title;
}

/**
 * @param {Overview} overview
 * @param {OncePage} once
 */
function render(overview, once) {
  const all = [
    ...overview.warnings.map((warning) => lockWarning(warning, overview.nowMs)),
    ...overview.jobWarnings.map(({ id, job }) =>
      item(
        id,
        job.status === 'late' || job.status === 'paused' ? 'queue' : 'failed',
        job.name,
        [],
        [...explainJob(job), ...advisedButton(job)],
      ),
    ),
  ];
  const open = all.filter(
    ({ dataset }) => Number(localStorage.getItem(KEY_PREFIX + dataset.key)) < Date.now(),
  );
  const dismissed = all.length - open.length;
  open.sort((a, b) => Number(a.matches('.past')) - Number(b.matches('.past')));
  open.unshift(...overview.groups.filter(({ unowned }) => unowned).map(groupWarning));
  open.unshift(...onceWarnings(once));
  if (overview.storeProblem !== undefined) open.unshift(storeWarning(overview.storeProblem));
  const count = open.length + overview.moreWarnings;
  // A table that isn't there may have been renamed, but a server without a database for it misses nothing that it should read.
  const gap = once.unused ? undefined : ONCE_GAPS[once.state];
  const scope = scopeText(overview) || (once.state === 'complete' ? '' : ' among the locks and jobs');
  const calm = `${dismissed === 0 ? 'Nothing needs attention' : 'No new warnings'}${scope}`;
  if (isStale) showStaleHeadline();
  else if (count > 0) {
    const more = gap === undefined || once.state === 'absent' ? '' : `, and ${gap}`;
    showHeadline('warning', countText(count, 'warning') + more, `(${count}) Pawl`);
  } else if (gap !== undefined) showHeadline('unsure', `${calm}, but ${gap}`, 'Pawl');
  else showHeadline(overview.complete ? 'calm' : 'unsure', calm, 'Pawl');

  const items = showsAll ? [...open] : open.slice(0, MAX_SHOWN);
  /** @type {(Node | string)[]} */
  const notes = [];
  if (open.length > items.length)
    notes.push(plainButton('expand', `Show ${countText(open.length - items.length)} more`), ' ');
  else if (count > items.length)
    notes.push(
      `The table below has the locks of ${countText(count - items.length, 'more warning')}, and the list of jobs has their jobs. `,
    );
  if (items.some((each) => each.matches('.lost, .refused, .known, .past')))
    notes.push(`${WARNING_EXPIRY_NOTE} `);
  if (dismissed > 0) notes.push(plainButton('restore', `Show ${countText(dismissed)} dismissed`));
  if (notes.length > 0) items.push(element('li', { class: 'quiet' }, ...notes));
  show(byId('reasons', HTMLElement), ...items);
}

/**
 * @param {string} id
 * @param {string} label
 */
function plainButton(id, label) {
  return element('button', { type: 'button', id, class: 'plain', 'data-key': id }, label);
}

/**
 * Handles a click on a button of the warnings.
 *
 * @param {HTMLElement} target
 */
export function onWarningClick(target) {
  const isRestore = target.id === 'restore';
  if (lastShown === undefined || !target.matches('#restore, #expand, .dismiss')) return;
  showsAll ||= target.id === 'expand';
  for (const key of Object.keys(localStorage))
    if (key.startsWith(KEY_PREFIX) && (isRestore || Number(localStorage.getItem(key)) < Date.now()))
      localStorage.removeItem(key);
  const { key, dismissMs = DISMISSED_MS } = target.closest('li')?.dataset ?? {};
  if (target.matches('.dismiss'))
    localStorage.setItem(KEY_PREFIX + key, String(Date.now() + Number(dismissMs)));
  render(...lastShown);
  // The button is gone, and a keyboard user must not lose their place.
  byId('attention-title', HTMLElement).focus({ preventScroll: true });
}

/**
 * This warning cannot be dismissed. It ends when the store works again.
 *
 * @param {string} problem
 */
function storeWarning(problem) {
  return element(
    'li',
    { class: 'failed', 'data-key': 'store' },
    element('span', { class: 'subject' }, 'The store'),
    element(
      'div',
      {},
      danger('This server’s last test write to the store failed.'),
      element('p', {}, printable(problem)),
    ),
  );
}

/**
 * This warning cannot be dismissed. It ends when each shard has an owner.
 *
 * @param {Group} group
 */
function groupWarning(group) {
  return element(
    'li',
    { class: 'queue', 'data-key': `group ${group.name}` },
    element('span', { class: 'subject' }, 'Group ', element('bdi', {}, printable(group.name))),
    element('div', {}, ...explainGroup(group)),
  );
}

/**
 * @param {Warning} warning
 * @param {number} nowMs
 */
function lockWarning(warning, nowMs) {
  const { id, trouble, lock, locks, search, processes, unheard } = warning;
  const others = `and ${countText(locks - 1, 'more lock')}`;
  // No single search finds the locks of several holders.
  const link =
    search === ''
      ? element('span', { class: 'kind' }, others)
      : element('a', { class: 'kind', href: linkTo({ find: search }) }, others);
  const more = locks > 1 ? [link] : [];
  const isKnown = trouble.kind === 'lost' && trouble.by === null && unheard.length === 0;
  const isOld = isOldExpiry(trouble, nowMs);
  if (processes > 1)
    return item(
      id,
      isKnown ? 'known' : isOld ? 'past' : 'lost',
      lock.name,
      more,
      explainLosses(warning, nowMs),
    );
  if (isKnown && !trouble.refusedAtMs)
    return item(id, 'known', lock.name, more, explainKnownLoss(trouble, locks));
  if (isOld) return item(id, 'past', lock.name, more, explainOldExpiry(trouble, locks));
  const shown = item(
    id,
    trouble.refusedAtMs ? 'refused' : trouble.kind,
    lock.name,
    more,
    explain(trouble, lock, nowMs, locks),
  );
  // A lease that is late again later has the same token, and so the same id.
  if (trouble.kind === 'late') shown.dataset.dismissMs = String(trouble.leftMs);
  return shown;
}

/**
 * @param {string} id
 * @param {string} kind
 * @param {string} name of the lock or job
 * @param {Node[]} more below the name
 * @param {Node[]} text
 */
function item(id, kind, name, more, text) {
  const label = `Dismiss the warning about ${printable(name)}`;
  return element(
    'li',
    { class: kind, 'data-key': id },
    element('span', { class: 'subject' }, lockLink(name), ...more),
    element('div', {}, ...text),
    element('button', { type: 'button', class: 'dismiss plain', 'aria-label': label }, 'Dismiss'),
  );
}
