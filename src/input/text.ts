import { isUtf8 } from 'node:buffer';

/** Creates the error for input that cannot be read. `problem` names the cause and its place, and never quotes a value. */
export type ErrorFactory = (problem: string) => Error;

/**
 * Decodes UTF-8, with or without a BOM.
 *
 * @throws what `createError` returns, if the bytes are anything else
 */
export function decodeText(bytes: Uint8Array, createError: ErrorFactory): string {
  const text = new TextDecoder().decode(bytes);
  // The decoder turns invalid bytes into U+FFFD. UTF-16 can be valid UTF-8, but is then full of NULs.
  if (isUtf8(bytes) && !text.includes('\0')) return text;
  throw createError(`it is not UTF-8 at ${placeOf(text, text.search(/[\0\ufffd]/))}; save it as UTF-8`);
}

/** The line and column of a position in a string, both from 1. */
export function placeOf(text: string, index: number): string {
  const lines = linesOf(text.slice(0, index));
  return `line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
}

/** Splits a string at LF, CRLF and CR. */
export function linesOf(text: string): string[] {
  return text.split(/\r\n?|\n/);
}
