/*
 * An operator copies a key from `pawl once ls` into a shell. A key can be any text, so `ls` prints it in a form that is safe in a
 * terminal and between single quotes, and that `finish` and `forget` can read back. An argument can't even contain a NUL.
 */

const UNSAFE = new RegExp(
  [
    // Characters that control the terminal or are invisible.
    String.raw`[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]`,
    // Spaces that would get lost in copying, or that look like the gap between two columns.
    String.raw`(?! )\p{Zs}|^ | $|(?<= ) `,
    // The shell's quote, the start of an option, and a backslash that looks like one of these codes.
    String.raw`'|^-|\\(?=u\{)`,
  ].join('|'),
  'gu',
);

/** Writes each unsafe character as a code, such as `\u{a}`. */
export function escaped(text: string): string {
  return text.replace(UNSAFE, (each) => `\\u{${each.codePointAt(0)?.toString(16)}}`);
}

/** Reverses {@link escaped}. */
export function unescaped(text: string): string {
  return text.replace(/\\u\{([\da-f]{1,5})\}/g, (code, digits: string) => {
    const character = String.fromCodePoint(Number.parseInt(digits, 16));
    return character.isWellFormed() ? character : code;
  });
}
