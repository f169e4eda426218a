import { dropOldest } from '../collections/caches.ts';

const MOST_REMEMBERED = 1000;
const given = new Set<string>();

/** Emits a warning of the process, unless the same one was emitted before. `code` starts with `PAWL_`. */
export function warnOnce(code: string, message: string): void {
  const key = `${code} ${message}`;
  if (given.has(key)) return;
  given.add(key);
  dropOldest(given, MOST_REMEMBERED);
  process.emitWarning(message, { code });
}
