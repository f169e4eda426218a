/** Characters that could start a new line of a log, reorder one, or control a terminal. */
export const UNPRINTABLE = /[\p{Cc}\u2028\u2029\u202a-\u202e\u2066-\u2069]/gu;

/** Escapes {@link UNPRINTABLE} characters. A lock's name often comes from a request, so it can contain any of them. */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, (each) => `\\u{${each.codePointAt(0)?.toString(16)}}`);
}
