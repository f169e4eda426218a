import type { Owner } from '../../core/records.ts';
import { ownerText as plainOwnerText, timeText } from '../../errors/holder-text.ts';
import type { HolderState } from '../../protocol/service.ts';
import { printable, UNPRINTABLE } from '../../runtime/printable.ts';

export { printable };

/**
 * Describes a client that holds a lock or waits for a lock, in one line. Host and process come first, then the other fields of
 * `owner`.
 */
export function ownerText(owner: Owner): string {
  return printable(plainOwnerText(owner));
}

/** Describes a holder of a lock in one line. */
export function holderText({
  token,
  slot,
  mode,
  owner,
  sinceMs,
  lockDelay,
  finishRequested,
}: HolderState): string {
  const how = [`token ${token}`, `since ${timeText(sinceMs)}`];
  if (mode === 'shared') how.push(`shared ${slot}`);
  else if (slot > 0) how.push(`slot ${slot}`);
  if (lockDelay) how.push('lost, may still write');
  if (finishRequested) how.push('asked to finish');
  return `${ownerText(owner)} (${how.join(', ')})`;
}

/** A length of time, in ms, as short text: `8s`, `2m05s`, `3h20m` or `4d07h`. */
export function shortDuration(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  const two = (value: number) => String(value).padStart(2, '0');
  if (seconds < 60) return `${seconds}s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m${two(seconds % 60)}s`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3600)}h${two(Math.floor(seconds / 60) % 60)}m`;
  return `${Math.floor(seconds / 86_400)}d${two(Math.floor(seconds / 3600) % 24)}h`;
}

/** How long a run took. Unlike {@link shortDuration}, it shows times below a second. */
export function runDuration(ms: number): string {
  return ms < 1000 ? `${Math.round(ms)}ms` : shortDuration(ms);
}

/** Writes a value as JSON. Tokens become decimal strings, since they can be too large for the numbers of JSON. */
export function toJson(value: unknown): string {
  const plain = (_key: string, each: unknown) => (typeof each === 'bigint' ? each.toString() : each);
  // JSON.stringify escapes only the control characters of ASCII.
  const escaped = (each: string) =>
    each === '\n' ? each : `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return `${JSON.stringify(value, plain, 2).replace(UNPRINTABLE, escaped)}\n`;
}
