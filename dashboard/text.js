/** Formats numbers, durations and names for the page. */

/** The page shows this text where a value is missing. */
export const NOTHING = '–';

/** A host in a sentence is shortened to this many characters, which leaves room for the pid. */
const MAX_HOST_LENGTH = 80;

/** The ticks that are times in ms. This must agree with `unitOf` in the server's code. */
const [MIN_TIME, MAX_TIME] = [1e11, 1e14];

/** Control characters, and characters that are drawn as nothing. */
const INVISIBLE = /[\p{Cc}\p{Default_Ignorable_Code_Point}\u2028\u2029\u2800]/gu;
/** Matches the joiners and the variation selector where they shape an emoji or a word, as in Persian. */
const SHAPING = /(?<=[^\p{ASCII}\p{Default_Ignorable_Code_Point}\s]\ufe0f?)(?:\u200c|\u200d|\ufe0f)/uy;

/**
 * Makes text from outside safe to show. Control characters could hide or move the text around them, and invisible ones make
 * different names look the same. So they are replaced by their codes.
 *
 * @param {string} text
 * @returns {string}
 */
export function printable(text) {
  return text.replace(INVISIBLE, (character, index) => {
    SHAPING.lastIndex = index;
    return SHAPING.test(text) ? character : codeOf(character);
  });
}

/**
 * Like {@link printable}, but also shows the spaces that a browser would hide: repeated ones, and those at either end.
 *
 * @param {string} name
 * @returns {string}
 */
export function lockText(name) {
  return printable(name).replace(/^\s|\s(?=\s|$)/g, codeOf);
}

/**
 * Like {@link lockText}, but short enough for a sentence or a dialog.
 *
 * @param {string} name
 * @returns {string}
 */
export function titleText(name) {
  return abridged(lockText(name), 80);
}

/** @param {string} character */
function codeOf(character) {
  return `\\u{${character.codePointAt(0)?.toString(16)}}`;
}

/**
 * Truncates a string that is too long, and ends it with `…`.
 *
 * @param {string} text
 * @param {number} maxLength in characters
 * @returns {string}
 */
export function shortened(text, maxLength) {
  const characters = [...text];
  return characters.length <= maxLength ? text : `${characters.slice(0, maxLength - 1).join('')}…`;
}

/**
 * Leaves out the middle of a name that is too long, because names often differ only at their end.
 *
 * @param {string} name
 * @param {number} maxLength in characters
 * @returns {string}
 */
export function abridged(name, maxLength) {
  const characters = [...name];
  if (characters.length <= maxLength) return name;
  const half = Math.floor((maxLength - 1) / 2);
  return `${characters.slice(0, half).join('')}…${characters.slice(half + 1 - maxLength).join('')}`;
}

/**
 * Like {@link ownerText}, but short enough for a sentence. It always keeps the pid.
 *
 * @param {Readonly<Record<string, string>> | null} owner
 * @returns {string}
 */
export function shortOwnerText(owner) {
  if (owner?.host === undefined) return abridged(ownerText(owner), 2 * MAX_HOST_LENGTH);
  const host = abridged(printable(owner.host), MAX_HOST_LENGTH);
  return shortened(ownerText({ ...owner, host }), 2 * MAX_HOST_LENGTH);
}

/**
 * Describes a holder or waiter in one line: host, process, then the rest. Leaves out the trace id and Pawl's own labels.
 *
 * @param {Readonly<Record<string, string>> | null} owner
 * @returns {string}
 */
export function ownerText(owner) {
  const { host, pid, traceparent, ...rest } = owner ?? {};
  const parts = [];
  if (host !== undefined) parts.push(host);
  if (pid !== undefined) parts.push(`pid ${pid}`);
  for (const [key, value] of Object.entries(rest))
    if (!key.startsWith('pawl.')) parts.push(key === 'text' ? value : `${key}=${value}`);
  return parts.length === 0 ? 'an unnamed client' : printable(parts.join(' · '));
}

/**
 * The short name of a holder: its host, if it is known.
 *
 * @param {Readonly<Record<string, string>> | null} owner
 * @returns {string}
 */
export function nameText(owner) {
  return abridged(owner?.host === undefined ? ownerText(owner) : printable(owner.host), 30);
}

/**
 * Says where the process of a holder runs.
 *
 * @param {Readonly<Record<string, string>> | null} owner
 * @returns {string | undefined} `undefined` if the host or the process id is not known
 */
export function processText(owner) {
  const { host, pid } = owner ?? {};
  if (host === undefined || pid === undefined) return undefined;
  return abridged(printable(`process ${pid} on ${host}`), 80);
}

/**
 * Says who took a lock away. The server records two names: first the name that it has checked, then the name that the user typed.
 * An example is `ci (says: "anna")`.
 *
 * @param {string} by the recorded names
 * @returns {string}
 */
export function authorText(by) {
  const [, verified = by, claimed] = /^(.*?) \(says: (".*")\)$/s.exec(by) ?? [];
  // A server without authentication does not know its users. It records `anybody`.
  const name = verified === 'anybody' ? 'Somebody' : verified;
  return printable(claimed === undefined ? name : `${name} who gave the name ${claimed} (not verified)`);
}

/**
 * Limits a statement such as "Nothing needs attention" to the locks that the overview covers.
 *
 * @param {{ readsAll: boolean, complete: boolean }} overview
 * @returns {string} `''` if it covers the whole store
 */
export function scopeText({ readsAll, complete }) {
  if (!complete) return ' among the locks that were read';
  return readsAll ? '' : ' among the locks that you may read';
}

/**
 * @param {number} count
 * @param {string} [one] what is counted, in the singular
 * @param {string} [many]
 * @returns {string}
 */
export function countText(count, one, many = `${one}s`) {
  const number = count.toLocaleString('en');
  return one === undefined ? number : `${number} ${count === 1 ? one : many}`;
}

/**
 * Formats a measured time. Short times have a fraction.
 *
 * @param {number | null} ms
 * @returns {string}
 */
export function measuredText(ms) {
  if (ms === null) return NOTHING;
  if (ms < 10) return `${ms.toFixed(1)} ms`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  return ms < 100_000 ? `${(ms / 1000).toFixed(1)} s` : `${Math.round(ms / 1000)} s`;
}

/**
 * Formats the time until an event, or the length of a lease.
 *
 * @param {number} ms
 * @returns {string}
 */
export function leftText(ms) {
  return ms < 60_000 ? `${(ms / 1000).toFixed(ms < 9950 ? 1 : 0)} s` : ageText(ms);
}

/**
 * Formats an age in its two largest units, such as `2 h 5 min`.
 *
 * @param {number} ms
 * @returns {string}
 */
export function ageText(ms) {
  const seconds = Math.floor(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  const hours = Math.floor(seconds / 3600);
  if (hours < 24) return `${hours} h ${Math.floor((seconds % 3600) / 60)} min`;
  return `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/**
 * @param {number} atMs in ms since the epoch
 * @param {number} nowMs
 * @returns {string} the time of day, with the date if it was on another day
 */
export function timeText(atMs, nowMs) {
  const at = new Date(atMs);
  if (Number.isNaN(at.getTime())) return String(atMs);
  const isToday = at.toDateString() === new Date(nowMs).toDateString();
  return isToday ? at.toLocaleTimeString() : at.toLocaleString();
}

/**
 * Formats a job's tick in UTC, as the commands do. A tick that the caller has numbered itself stays a number.
 *
 * @param {number} tick
 * @returns {string}
 */
export function tickText(tick) {
  if (tick < MIN_TIME || tick >= MAX_TIME) return String(tick);
  return new Date(tick)
    .toISOString()
    .replace('T', ' ')
    .replace(/(:00)?\.000Z$|Z$/, ' UTC');
}

/** @param {string} text */
export function sentenceCase(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
