import { type JSONPath, printParseErrorCode, visit } from 'jsonc-parser';
import { decodeText, type ErrorFactory, placeOf } from './text.ts';

/** How deeply objects and lists may be nested. The parser is recursive. */
const MAX_DEPTH = 64;
/** An empty object takes 3 bytes in a file, but 20 times as much in memory. An auth file for 100,000 clients has fewer. */
const MAX_OBJECTS = 1_000_000;

/** Usual mistakes, by the text at which the parser stops. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^$/, 'the text ends there'],
  [/^[/#]/, 'JSON has no comments'],
  [/^['‘’“”]/, 'JSON needs straight double quotes'],
  [/^[\s\p{C}]/u, 'there is an invisible character'],
];

/**
 * Reads handwritten JSON.
 *
 * `JSON.parse` alone silently keeps the last of two fields with the same name. Its errors often lack the position, and they
 * quote the text, which may contain a password.
 *
 * @throws what `createError` returns, if the bytes are not JSON or an object has a field twice
 */
export function readJson(bytes: Uint8Array, createError: ErrorFactory): unknown {
  const text = decodeText(bytes, createError);
  if (text.trim() === '') throw createError('it is not JSON: it is empty');
  const notJson = (at: number, why: string): Error =>
    createError(`it is not JSON at ${placeOf(text, at)}: ${why}`);
  /** The names of the fields in each object or list that is still open. */
  const open: Set<string>[] = [];
  let objects = 0;
  const begin = (at: number): void => {
    if (++objects > MAX_OBJECTS) throw createError(`it has more than ${MAX_OBJECTS} objects and lists`);
    if (open.push(new Set()) > MAX_DEPTH) throw notJson(at, `it is nested more than ${MAX_DEPTH} deep`);
  };
  const end = (): void => void open.pop();
  visit(
    text,
    {
      onObjectBegin: begin,
      onArrayBegin: begin,
      onObjectEnd: end,
      onArrayEnd: end,
      onObjectProperty(name, at, _length, _line, _column, path) {
        const names = open.at(-1) as Set<string>;
        if (names.has(name))
          throw createError(
            `the field ${fieldAt([...path(), name])} is given twice, again at ${placeOf(text, at)}`,
          );
        names.add(name);
      },
      onError(code, at) {
        throw notJson(at, mistakeAt(text, at, printParseErrorCode(code)));
      },
    },
    { disallowComments: true },
  );
  return JSON.parse(text);
}

function fieldAt(path: JSONPath): string {
  return path
    .map((part, i) => (typeof part === 'number' ? `[${part}]` : i === 0 ? part : `.${part}`))
    .join('');
}

/** @param code the parser's name for the error, such as `CommaExpected` */
function mistakeAt(text: string, at: number, code: string): string {
  const next = text.charAt(at);
  if (/^(Invalid(Unicode|EscapeCharacter|Character)|UnexpectedEndOfString)$/.test(code))
    return 'the string is not closed, or contains a line break or a single backslash (write \\\\)';
  if (/[}\]]/.test(next) && text.slice(0, at).trimEnd().endsWith(','))
    return `remove the comma before ${next}`;
  const usual = MISTAKES.find(([pattern]) => pattern.test(next))?.[1];
  return usual ?? code.replace(/\B[A-Z]/g, ' $&').toLowerCase();
}
