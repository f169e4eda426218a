/** The page of one lock: its holders, its queue and its history. */

import { linkTo } from './address.js';
import { kindOf } from './api.js';
import { element } from './dom.js';
import { jobParts, removedJobPart } from './job-page.js';
import { isRenewed, leaseOf } from './lock-table.js';
import { age, left } from './running.js';
import {
  describeForcedRelease,
  explain,
  explainKnownLoss,
  explainOldExpiry,
  isOldExpiry,
  WARNING_EXPIRY_NOTE,
  who,
} from './sentences.js';
import { leftText, nameText, ownerText, processText, shortOwnerText, timeText } from './text.js';

/** @import { Lease, LockEvent, LockPage } from './api.js' */

/**
 * @param {LockPage} page
 * @param {HTMLElement} queue
 * @param {boolean} wasJob whether the user has seen a job on this page
 * @returns {HTMLElement[]}
 */
export function lockParts(page, queue, wasJob) {
  const { lock, holdUp, troubles, knownLosses, mayBreak, you, events, nowMs, job } = page;
  const { holders } = lock;
  const removed = job === undefined && wasJob ? [removedJobPart()] : [];
  if (removed.length > 0 && holders.length + lock.waiting + troubles.length === 0) return removed;
  const kind = kindOf(lock, holders.length);
  const [jobPart, ticksPart] = job === undefined ? removed : jobParts(job, page);
  const warnings = troubles.map((incident) => {
    const { kind, token, refusedAtMs } = incident;
    if (kind === 'lost' && !refusedAtMs && knownLosses.includes(token))
      return element('li', { class: 'known' }, ...explainKnownLoss(incident));
    if (isOldExpiry(incident, nowMs)) return element('li', { class: 'past' }, ...explainOldExpiry(incident));
    return element(
      'li',
      { class: refusedAtMs ? 'refused' : kind },
      ...explain(incident, { ...lock, holdUp }, nowMs),
    );
  });
  if (troubles.some(({ kind }) => kind === 'lost'))
    warnings.push(element('li', { class: 'quiet' }, WARNING_EXPIRY_NOTE));
  return [
    element('ul', { id: 'warnings', class: 'warnings' }, ...warnings),
    element(
      'div',
      { class: 'column' },
      ...(jobPart === undefined ? [] : [jobPart]),
      element(
        'section',
        { id: 'holders', class: 'card' },
        element('h2', {}, holders.length === 0 ? 'No holder' : 'Held by'),
        element('p', { class: 'quiet' }, kind),
        ...holders.map((holder) => holderPart(holder, mayBreak ? (you ?? '') : undefined, nowMs)),
        element('p', { class: 'quiet' }, mayBreak || holders.length === 0 ? '' : PERMISSION_NOTE),
      ),
      queue,
    ),
    element(
      'div',
      { class: 'column' },
      ...(ticksPart === undefined ? [] : [ticksPart]),
      element(
        'section',
        { id: 'timeline', class: 'card timeline' },
        element(
          'h2',
          {},
          job === undefined ? 'History' : 'History of its lock',
          element('span', { class: 'quiet' }, 'newest first'),
        ),
        element(
          'ol',
          {},
          ...events.flatMap((event, i) => [eventPart(event, nowMs), ...gapPart(event, events[i + 1])]),
        ),
        element('p', { class: 'quiet' }, events.length === 0 ? 'No events. ' : '', HISTORY_NOTE),
      ),
    ),
  ];
}

const PERMISSION_NOTE = 'You need the break permission to ask a holder to finish, or to force a release.';
const HISTORY_NOTE =
  'Holders that used another server, or the database directly, only appear while they hold the lock or after they have lost it.';

/**
 * @param {Lease} holder
 * @param {string | undefined} you the user's name, or `''` if the server does not know it. `undefined` if the user may not break
 * the lock.
 * @param {number} nowMs
 */
function holderPart(holder, you, nowMs) {
  const { owner, token, slot, sinceMs, lockDelay, finishRequested } = holder;
  const text = ownerText(owner);
  const part = element(
    'div',
    { class: 'held-by', 'data-key': `${token}-${slot}` },
    element('p', { class: 'who' }, element('bdi', {}, text)),
    lockDelay
      ? element(
          'p',
          {},
          'lost the lock and may still be working. Nobody else can acquire it until the lock-delay ends.',
        )
      : element('p', {}, 'for ', age(sinceMs), finishRequested ? ', and was asked to finish' : ''),
    leasePart(holder, nowMs),
    tokenPart(token),
  );
  const process = processText(owner);
  // A holder that seems to hang may itself be in the queue of another lock.
  if (process !== undefined && !lockDelay) {
    const href = linkTo({ find: `${owner.host} · pid ${owner.pid}` });
    part.append(element('p', {}, element('a', { href }, 'Which locks does this process hold or wait for?')));
  }
  if (you === undefined) return part;
  const grant = {
    'data-token': token,
    'data-slot': String(slot),
    'data-holder': shortOwnerText(owner),
    'data-you': you,
    'data-lock-delay': String(lockDelay),
  };
  const label = lockDelay ? 'End the lock-delay …' : `Break the lock of ${nameText(owner)} …`;
  const button = element('button', { type: 'button', class: 'break', ...grant }, label);
  if (process !== undefined) button.dataset.process = process;
  // This button stays after a click, or the one that breaks the lock would move under the mouse.
  const finish = element(
    'button',
    { type: 'button', class: 'finish', 'aria-disabled': String(finishRequested === true), ...grant },
    'Ask to finish …',
  );
  part.append(element('div', { class: 'actions' }, ...(lockDelay ? [] : [finish]), button));
  return part;
}

/**
 * @param {Lease} lease
 * @param {number} nowMs
 */
function leasePart(lease, nowMs) {
  const { leftMs, ttlMs, fixed, lockDelay } = lease;
  if (fixed && !lockDelay) {
    const end = leftMs === null ? [`lasts for ${leftText(ttlMs)}`] : ['ends in ', left(nowMs + leftMs)];
    return element(
      'p',
      { class: 'quiet' },
      'This lease ',
      ...end,
      '. It was acquired without a session, so nothing renews it.',
    );
  }
  if (!isRenewed(lease)) return leaseOf(lease, nowMs);
  const renewed = leftMs === null ? [] : ['Renewed ', age(nowMs + leftMs - ttlMs), ' ago. '];
  const rule = `Without a renewal for ${leftText(ttlMs)}, it loses the lock.`;
  return element('p', { class: 'quiet' }, ...renewed, rule);
}

/** @param {string | null} token */
function tokenPart(token) {
  return element('span', { class: 'token' }, token === null ? '' : `token ${token}`);
}

/**
 * Marks where holders may be missing, so that the next grant in the list isn't taken for the successor of a lost lease.
 *
 * @param {LockEvent} event
 * @param {LockEvent | undefined} before the event before this one
 */
function gapPart({ kind, followsLoss }, before) {
  const isAfterLoss = before?.kind === 'expired' || before?.kind === 'broken';
  if (kind !== 'granted' || !isAfterLoss || followsLoss) return [];
  return [element('li', { class: 'gap quiet' }, 'Others may have held the lock in between.')];
}

/**
 * @param {LockEvent} event
 * @param {number} nowMs
 */
function eventPart(event, nowMs) {
  const { kind, atMs, token } = event;
  const at = element('time', { datetime: new Date(atMs).toISOString() }, timeText(atMs, nowMs));
  const what = element('p', {}, ...eventText(event));
  const key = `${kind} ${token} ${atMs} ${ownerText(event.owner)}`;
  return element('li', { class: kind, 'data-key': key }, at, what, tokenPart(token));
}

/**
 * @param {LockEvent} event
 * @returns {(Node | string)[]}
 */
function eventText(event) {
  const { kind, owner } = event;
  switch (kind) {
    case 'granted':
      // The end of a lease and the next grant have the same time. The list begins with the newest event, so "Then" shows the
      // order.
      return [event.followsLoss ? 'Then granted to ' : 'Granted to ', who(owner)];
    case 'released':
      return [who(owner), ' released it'];
    case 'renewedLate':
      return ['The holder renewed its lease late'];
    case 'expired':
      return ['Pawl noticed that the lease of ', who(owner), ' had expired'];
    case 'broken':
      return describeForcedRelease(event);
  }
}
