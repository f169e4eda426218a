/** The table of locks. On a narrow screen, each row is a card. */

import { linkTo } from './address.js';
import { kindOf } from './api.js';
import { element, show } from './dom.js';
import { age, bar, left } from './running.js';
import { summarizeIncident } from './sentences.js';
import { countText, lockText, NOTHING, ownerText } from './text.js';

/** @import { Lease, Row } from './api.js' */

/**
 * @param {HTMLElement} body of the table
 * @param {readonly Row[]} rows
 * @param {number} nowMs
 */
export function showRows(body, rows, nowMs) {
  show(body, ...rows.map((row) => rowOf(row, nowMs)));
}

/**
 * @param {Row} row
 * @param {number} nowMs
 */
function rowOf(row, nowMs) {
  const { name, held, holders, troubles } = row;
  // The standbys of an election are supposed to wait.
  const { waiting, waitingSinceMs } = row.besidesStandbys ?? row;
  const standbys = row.waiting - waiting;
  const [first] = holders;
  const [incident] = troubles;
  const kind = kindOf(row, held) + (standbys > 0 ? ` with ${countText(standbys, 'standby')}` : '');
  const title = element('th', { scope: 'row', class: 'name' }, lockLink(name));
  if (kind !== '') title.append(element('span', { class: 'kind' }, kind));
  if (incident !== undefined)
    title.append(element('p', { class: `reason ${incident.kind}` }, ...summarizeIncident(incident)));
  return element(
    'tr',
    { 'data-key': name, class: incident?.kind ?? 'calm' },
    title,
    cell('holder', 'Held by', first === undefined ? 'nobody' : holderText(first, held)),
    cellOr('number', 'Held for', first === undefined || first.lockDelay ? undefined : age(first.sinceMs)),
    cellOr('lease-cell', 'Lease', first && leaseOf(first, nowMs)),
    cellOr('number', 'Waiters', waiting === 0 ? undefined : countText(waiting)),
    cellOr('number', 'Longest wait', waitingSinceMs === null ? undefined : age(waitingSinceMs)),
  );
}

/** @param {string} name */
export function lockLink(name) {
  const text = lockText(name);
  return element(
    'a',
    { class: 'lock-name', href: linkTo({ lock: name }), title: text },
    element('bdi', {}, text),
  );
}

/**
 * @param {string} kind
 * @param {string} label for narrow screens, where the table has no header
 * @param {Node | string} content
 */
export function cell(kind, label, content) {
  return element('td', { class: kind, 'data-label': label }, content);
}

/**
 * A cell of the table. If it has no content, narrow screens hide it.
 *
 * @param {string} kind
 * @param {string} label
 * @param {Node | string | undefined} content
 */
export function cellOr(kind, label, content) {
  return content === undefined ? cell(`${kind} none`, label, NOTHING) : cell(kind, label, content);
}

/**
 * @param {Lease} first
 * @param {number} held
 */
function holderText({ owner, lockDelay }, held) {
  const text = ownerText(owner);
  const more = held > 1 ? ` and ${countText(held - 1)} more` : '';
  return element('span', {}, element('bdi', {}, lockDelay ? `nobody: ${text} lost it` : text), more);
}

/**
 * Describes a lease. Shows the time that is left only if nothing renews it, or if the holder has not renewed it in time.
 *
 * @param {Lease} lease
 * @param {number} nowMs
 */
export function leaseOf(lease, nowMs) {
  const { leftMs, ttlMs, lockDelay, fixed } = lease;
  if (leftMs === null)
    return element('span', { title: 'This store cannot tell when a lease ends.' }, NOTHING);
  if (isRenewed(lease)) return element('span', { class: 'lease' }, 'renewed');
  const untilMs = nowMs + leftMs;
  if (lockDelay) return element('span', { class: 'lease delay' }, 'opens in ', left(untilMs));
  const text = element('span', {}, 'ends in ', left(untilMs));
  if (fixed) return element('span', { class: 'lease' }, text);
  return element('span', { class: 'lease late' }, bar(untilMs, ttlMs), text);
}

/**
 * Whether the holder renews its lease in time. Clients renew each time a third of the TTL has passed.
 *
 * @param {Lease} lease
 */
export function isRenewed({ leftMs, ttlMs, lockDelay, fixed }) {
  return !lockDelay && !fixed && (leftMs === null || leftMs >= ttlMs / 2);
}
