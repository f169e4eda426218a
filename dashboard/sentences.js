/** Explains in words why a lock needs attention, and what the user can do. */

import { element } from './dom.js';
import { age, left } from './running.js';
import {
  abridged,
  authorText,
  countText,
  lockText,
  nameText,
  ownerText,
  printable,
  processText,
  shortened,
  shortOwnerText,
} from './text.js';

/** @import { Lock, Owner, Trouble, Warning } from './api.js' */

/** A sentence truncates a name after this many characters. */
const MAX_TEXT_LENGTH = 60;
/** The maximum number of processes that a sentence names. */
const MAX_NAMED = 5;

/** How long an expired lease is urgent, in ms. It must be the same as in the server's code. */
const URGENT_MS = 2 * 60_000;

/** The 15 minutes must be the same as `RECENT_MS` in the server's code. */
export const WARNING_EXPIRY_NOTE = 'Warnings about lost locks disappear after 15 minutes.';

/**
 * Names a holder or a waiter in a sentence.
 *
 * @param {Owner | null} owner
 */
export function who(owner) {
  return element('b', { title: ownerText(owner) }, element('bdi', {}, shortOwnerText(owner)));
}

/**
 * Dates an expiry. Pawl only records when it noticed one, which is much later if no process was running at the time.
 *
 * @param {number} atMs
 */
function noticed(atMs) {
  return [' (noticed ', age(atMs), ' ago)'];
}

/**
 * Says that a lock was taken away from its holder.
 *
 * @param {{ owner: Owner | null, by: string | null, reason: string | null }} loss
 * @param {...(Node | string)} when
 * @returns {(Node | string)[]}
 */
export function describeForcedRelease({ owner, by, reason }, ...when) {
  const author = element('bdi', {}, shortened(authorText(by ?? ''), MAX_TEXT_LENGTH + 40));
  const quoted = `“${printable(reason ?? '')}”`;
  return [author, ' took the lock away from ', who(owner), ' by force', ...when, `: ${quoted}.`];
}

/**
 * Explains why a lock needs attention: first the danger, then what was observed, then what to do. The store only records what
 * happened to a lock, so no sentence may claim to know why.
 *
 * @param {Trouble} trouble
 * @param {Lock & { held?: number, holdUp?: string | undefined }} lock
 * @param {number} nowMs
 * @param {number} [locks] how many locks of the same holder have this incident
 * @returns {HTMLElement[]}
 */
export function explain(trouble, lock, nowMs, locks = 1) {
  const { kind, ttlMs, leftMs, waiting, sinceMs } = trouble;
  if (kind === 'behind') return explainBehind(trouble);
  const owner = locks === 1 ? trouble.owner : processOf(trouble.owner);
  if (kind === 'lost') return explainLoss({ ...trouble, owner }, lock, locks);
  if (kind === 'queue') {
    const text = countText(waiting, 'waiter');
    const since = sinceMs === null ? ['.'] : [', the first has waited for ', age(sinceMs), '.'];
    const { permits, holders, held = holders.length, holdUp } = lock;
    const advice =
      held < (permits ?? 1)
        ? 'The lock has room, so the first waiter holds up the queue.'
        : 'Check that the holder makes progress.';
    return [element('p', {}, text, ...since, ` ${holdUp ?? advice}`)];
  }
  const untilMs = nowMs + leftMs;
  const process = processText(owner);
  return [
    danger(locks === 1 ? 'This lock' : 'These locks', ' may be lost in ', left(untilMs), '.'),
    element('p', {}, who(owner), ' has not renewed its lease for ', age(untilMs - ttlMs), '.'),
    element('p', {}, `Check ${process ?? 'the holder'} and its connection to the store.`),
  ];
}

/** @param {Trouble} trouble */
function explainBehind({ token, highest, atMs }) {
  return [
    danger('Writes are rejected: the lock store is behind a fence.'),
    element(
      'p',
      {},
      `The fence has token ${highest}, and the holder had ${token}. Its write was rejected `,
      age(atMs),
      ' ago.',
    ),
    element(
      'p',
      {},
      'To raise the store’s tokens above those of the fence, run ',
      element('code', {}, 'pawl token-floor --db STORE --from FENCED_DATABASE'),
      '.',
    ),
  ];
}

/**
 * Leaves out the labels that can differ between the locks of one process.
 *
 * @param {Owner} owner
 * @returns {Owner}
 */
function processOf(owner) {
  const { host, pid } = owner;
  return host === undefined || pid === undefined ? owner : { host, pid };
}

/**
 * @param {Trouble} loss
 * @param {Lock} lock
 * @param {number} locks
 */
function explainLoss(loss, { name, permits, holders }, locks) {
  const { owner, token, slot, atMs, by, refusedAtMs } = loss;
  const next = holders.find(
    (each) =>
      !each.lockDelay && BigInt(each.token) > BigInt(token) && (permits === null || each.slot === slot),
  );
  const cause =
    by === null
      ? [
          who(owner),
          ` lost ${locks === 1 ? 'the lock' : countText(locks, 'lock')}`,
          ...noticed(atMs),
          refusedAtMs === null ? ', and may not know it.' : '.',
        ]
      : describeForcedRelease(loss, ' ', age(atMs), ' ago');
  const which = locks === 1 ? 'it' : element('bdi', {}, abridged(lockText(name), MAX_TEXT_LENGTH));
  if (next !== undefined) cause.push(' ', who(next.owner), ' has ', which, ' now.');
  const help = element('a', { href: 'dashboard/late-writes.html' }, 'Is my data protected?');
  if (refusedAtMs !== null)
    return [
      element('p', { class: 'safe' }, 'Its late write was refused ', age(refusedAtMs), ' ago.'),
      element('p', {}, ...cause),
      element('p', {}, 'That write changed nothing. Writes without a fence are not stopped. ', help),
    ];
  const process = processText(owner);
  // A process can lose a lock and get it again. Then the user must not stop the process.
  const isSame = process !== undefined && next !== undefined && process === processText(next.owner);
  const step = isSame
    ? `Both are ${process}. Unless it was restarted, check in its log that the earlier callback has stopped.`
    : `${process === undefined ? '' : `Check ${process}. `}If it is still doing this work, stop it.`;
  return [
    danger(
      next === undefined
        ? 'This work may still be running, without the lock.'
        : 'This work may be running twice now.',
    ),
    element('p', {}, ...cause),
    element('p', {}, `${step} `, help),
  ];
}

/**
 * Explains an expired lease whose host and pid have been active since. In a container, a restarted process has the same ones.
 *
 * @param {Trouble} loss
 * @param {number} [locks]
 */
export function explainKnownLoss({ owner, atMs }, locks = 1) {
  const lost = ` lost ${locks === 1 ? 'the lock' : countText(locks, 'lock')}`;
  return [
    element(
      'p',
      { class: 'safe' },
      'This host and pid are active again, so the holder has either noticed the loss or been restarted.',
    ),
    element('p', {}, who(processOf(owner)), lost, ...noticed(atMs), '. Check its log for the cause.'),
  ];
}

/**
 * Whether a lease expired so long ago that its process has probably ended. After a forced release, it may well live on.
 *
 * @param {Trouble} trouble
 * @param {number} nowMs
 */
export function isOldExpiry({ kind, by, refusedAtMs, atMs }, nowMs) {
  return kind === 'lost' && by === null && refusedAtMs === null && nowMs - atMs >= URGENT_MS;
}

/**
 * @param {Trouble} loss
 * @param {number} [locks]
 */
export function explainOldExpiry({ owner, atMs }, locks = 1) {
  const lost = ` lost ${locks === 1 ? 'the lock' : countText(locks, 'lock')}`;
  return [
    element('p', {}, who(processOf(owner)), lost, ...noticed(atMs), ', and has not been seen since.'),
    element(
      'p',
      {},
      'It has probably ended. If it is only paused or cut off, it may still continue its work.',
    ),
  ];
}

/**
 * Describes the expired leases of several processes. Unrelated crashes look the same in the store as one outage does.
 *
 * @param {Warning} warning
 * @param {number} nowMs
 */
export function explainLosses({ trouble, locks, processes, unheard }, nowMs) {
  const lost = `${countText(processes, 'process', 'processes')} lost ${countText(locks, 'lock')}`;
  const observed = element('p', {}, `${lost}. Pawl noticed one of these losses `, age(trouble.atMs), ' ago.');
  if (unheard.length === 0)
    return [
      element(
        'p',
        { class: 'safe' },
        'Their hosts and pids are active again, so the holders have either noticed the loss or been restarted.',
      ),
      observed,
    ];
  const names = unheard.slice(0, MAX_NAMED).map((name) => abridged(printable(name), MAX_TEXT_LENGTH));
  const more = unheard.length > names.length ? ` and ${countText(unheard.length - names.length)} more` : '';
  return [
    ...(isOldExpiry(trouble, nowMs) ? [] : [danger('Work may still be running, without its lock.')]),
    observed,
    element('p', {}, 'Not seen since: ', element('bdi', {}, names.join(', ')), `${more}. Check their logs.`),
  ];
}

/** @param {string} error what a user's code has thrown */
export function errorPart(error) {
  return element('p', { class: 'error' }, element('bdi', {}, printable(error.replace(/\s+/g, ' '))));
}

/** @param {...(Node | string)} text */
export function danger(...text) {
  return element('p', { class: 'risk' }, ...text);
}

/**
 * Says in a few words why a lock needs attention, for a row of the table.
 *
 * @param {Trouble} trouble
 * @returns {(Node | string)[]}
 */
export function summarizeIncident({ kind, owner, atMs, by }) {
  if (kind === 'behind') return ['rejected: the store is behind a fence'];
  if (kind === 'late') return ['not renewed in time'];
  if (kind === 'queue') return ['long wait'];
  const name = element('bdi', {}, nameText(owner));
  if (by === null) return [name, ' lost it', ...noticed(atMs)];
  return ['taken from ', name, ' by force ', age(atMs), ' ago'];
}
