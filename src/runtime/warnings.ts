import { dropOldest } from '../collections/caches.ts';
import { printable, UNPRINTABLE } from './printable.ts';

const MAX_REMEMBERED = 1000;

/** Emits each distinct warning only once. */
export class Warnings {
  readonly #emitted = new Set<string>();
  readonly #emit: (code: string, message: string) => void;

  constructor(emit: (code: string, message: string) => void) {
    this.#emit = emit;
  }

  /** @param topic warnings with the same code and topic count as one, even if their messages differ */
  emit(code: string, message: string, topic: string = message): void {
    const key = `${code} ${topic}`;
    if (this.#emitted.has(key)) return;
    this.#emitted.add(key);
    dropOldest(this.#emitted, MAX_REMEMBERED);
    this.#emit(code, printable(message));
  }

  reset(): void {
    this.#emitted.clear();
  }
}

type Interceptor = (code: string, message: string) => void;
let interceptor: Interceptor | undefined;

const listeners = new Set([
  new Warnings((code, message) => {
    if (interceptor === undefined) process.emitWarning(message, { code });
    else interceptor(code, message);
  }),
]);

/** Lets the `pawl` command take each warning, which the process then doesn't emit. @returns a function that stops this. */
export function interceptWarnings(intercept: Interceptor): () => void {
  interceptor = intercept;
  return () => {
    interceptor = undefined;
  };
}

/** Emits a warning of the process, unless the same one was emitted before. `code` starts with `PAWL_`. */
export function warnOnce(code: string, message: string, topic?: string): void {
  for (const each of listeners) each.emit(code, message, topic);
}

/**
 * Copies process warnings to a client's log, because fences and engines don't know which client they belong to.
 * @returns a function that stops the copying
 */
export function copyWarnings(to: Warnings): () => void {
  listeners.add(to);
  return () => void listeners.delete(to);
}

/** Lets every warning be emitted again. The tests need this, because they share a process. */
export function resetWarnings(): void {
  for (const each of listeners) each.reset();
}

/** Quotes a user's name for a warning, which is printed as plain text. */
export function quoted(name: string): string {
  const escaped = (each: string) => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(name).replace(UNPRINTABLE, escaped);
}
