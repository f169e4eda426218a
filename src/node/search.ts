import type { Owner } from '../core/records.ts';
import { TRACEPARENT } from '../protocol/tracer.ts';

/**
 * Returns a test of whether a row with these strings and owners matches a search. Operators paste text from the
 * dashboard, so it accepts names and labels in the forms that `dashboard/text.js` gives them.
 */
export function searchIn(search: string): (strings: readonly string[], owners: readonly Owner[]) => boolean {
  const texts = formsOf(search);
  return (strings, owners) =>
    search === '' ||
    texts.some(
      (text) =>
        strings.some((each) => contains(each, text) || contains(onOneLine(each), text)) ||
        owners.some((owner) => matchesOwner(owner, text)),
    );
}

/** The strings that a search may stand for, in lower case. */
export function formsOf(search: string): string[] {
  // A name that was copied from a log often has spaces around it.
  const text = search.trim() || search;
  return [...new Set([text, unescaped(text)])].map((each) => each.toLowerCase());
}

/** The page shows an error without its line breaks. */
function onOneLine(text: string): string {
  return text.replace(/\s+/g, ' ');
}

/** The page shows invisible characters by their codes, as in `\u{200b}`. */
function unescaped(text: string): string {
  return text.replace(/\\u\{([\da-f]{1,5})\}/gi, (_, code) =>
    String.fromCodePoint(Number.parseInt(code, 16)),
  );
}

/** The page joins an owner's labels with " · ", or names it as "process 7 on web-1". */
function matchesOwner(owner: Owner, text: string): boolean {
  const labels = Object.entries(owner).map(([key, value]) => `${key}=${value}`);
  // These forms must match as a whole, or "pid 1" would find "pid 15".
  const whole = [`pid ${owner.pid}`, `process ${owner.pid}`, `${owner.host}:${owner.pid}`, ...labels];
  const shown = Object.entries(owner).filter(([key]) => key !== TRACEPARENT && !key.startsWith('pawl.'));
  const matchesPart = (part: string) =>
    whole.some((each) => (part.includes('…') ? contains(each, part) : each.toLowerCase() === part)) ||
    shown.some(([, value]) => contains(value, part));
  return (
    matchesPart(text) ||
    text
      .replace(/^(process \S+) on /, '$1 · ')
      .split(' · ')
      .every(matchesPart) ||
    // The commands join them with spaces.
    text.split(' ').every((part) => whole.some((each) => each.toLowerCase() === part))
  );
}

/** In `text`, "…" stands for the part of a long name that the page has left out. */
function contains(value: string, text: string): boolean {
  const lowerCase = value.toLowerCase();
  return text.split('…').every((piece) => lowerCase.includes(piece));
}
