/** Characters that could start a new line of a log, reorder one, or control a terminal. */
export const UNPRINTABLE = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;

/** Escapes {@link UNPRINTABLE} characters. A lock's name often comes from a request, so it can contain any of them. */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, (each) => `\\u{${each.codePointAt(0)?.toString(16)}}`);
}

/** Replaces the middle of a text that is longer than `maxLength`, so that an error doesn't echo a whole input. */
export function shortened(text: string, maxLength = 100): string {
  return text.length <= maxLength
    ? text
    : `${text.slice(0, maxLength / 2)}…${text.slice(-maxLength / 2)}`.toWellFormed();
}
