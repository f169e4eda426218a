/** Updates ages and countdowns between two responses from the server. The times are those of the server's clock. */

import { element, setText } from './dom.js';
import { ageText, leftText } from './text.js';

/** How far the server's clock is ahead of the browser's, in ms. */
let aheadMs = 0;

/** @param {number} nowMs the server's time, in ms since the epoch */
export function setClock(nowMs) {
  aheadMs = nowMs - Date.now();
}

/**
 * Makes an element that always shows the time since an event.
 *
 * @param {number} atMs when the event happened, in ms since the epoch
 */
export function age(atMs) {
  return element('span', { 'data-runs': 'age', 'data-at': String(Math.round(atMs)) });
}

/**
 * Makes an element that always shows the time until an event.
 *
 * @param {number} atMs when the event will happen, in ms since the epoch
 */
export function left(atMs) {
  return element('span', { 'data-runs': 'left', 'data-at': String(Math.round(atMs)) });
}

/**
 * Makes an element that always shows how far a job's next tick is ahead or behind.
 *
 * @param {number} atMs the tick, in ms since the epoch
 */
export function due(atMs) {
  return element('span', { 'data-runs': 'due', 'data-at': String(atMs) });
}

/**
 * Makes a bar that becomes shorter until an event.
 *
 * @param {number} atMs when the bar is empty, in ms since the epoch
 * @param {number} wholeMs how long a full bar lasts, in ms
 */
export function bar(atMs, wholeMs) {
  const [at, whole] = [String(Math.round(atMs)), String(wholeMs)];
  const attributes = { 'data-runs': 'bar', 'data-at': at, 'data-whole': whole, 'aria-hidden': 'true' };
  return element('span', { class: 'track', ...attributes }, element('span', { class: 'fill' }));
}

/** Updates all ages, countdowns and bars of the page. */
export function updateTimes() {
  const nowMs = Date.now() + aheadMs;
  for (const each of document.querySelectorAll('[data-runs]')) {
    if (!(each instanceof HTMLElement)) continue;
    const { runs, at, whole } = each.dataset;
    const leftMs = Math.max(0, Number(at) - nowMs);
    const past = ageText(Math.max(0, nowMs - Number(at)));
    if (runs === 'age') setText(each, past);
    else if (runs === 'due') setText(each, leftMs > 0 ? `in ${ageText(leftMs)}` : `${past} behind`);
    else if (runs === 'left') setText(each, leftText(leftMs));
    else if (each.firstElementChild instanceof HTMLElement)
      each.firstElementChild.style.transform = `scaleX(${Math.min(1, leftMs / Number(whole)).toFixed(3)})`;
  }
}
