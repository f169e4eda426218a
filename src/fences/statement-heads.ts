import type { SqlDialect } from '../adapters/sql.ts';

/*
 * ORMs can inline values of many megabytes into a statement. So this scanner makes a single pass, and no pattern repeats a
 * group or looks far ahead.
 */

/** The tokens that open a comment, a string or a quoted name. MySQL executes the content of a comment that begins with `/*!`. */
const OPENERS: Readonly<Record<SqlDialect, string>> = {
  postgres: String.raw`--|/\*|\be'|['"]|(?<![\w$])\$(?:[a-z_]\w{0,62})?\$`,
  mysql: String.raw`--(?=\s)|#|/\*M?!\d*|/\*|['"\x60]`,
  sqlite: String.raw`--|/\*|['"\x60[]`,
};
const patterns = (openers: string) => ({
  withWords: new RegExp(String.raw`;|${openers}|(\w+)`, 'gi'),
  withoutWords: new RegExp(`;|${openers}`, 'gi'),
});
const PATTERNS = {
  postgres: patterns(OPENERS.postgres),
  mysql: patterns(OPENERS.mysql),
  sqlite: patterns(OPENERS.sqlite),
};

const FIRST_WORDS = 5;
const MAX_WORD = 16;
/** These statements are scanned to the end, because the keywords below matter anywhere in them. */
const READ_WHOLE = /^(?:set|create) /;
const KEYWORDS = new Set(['autocommit', 'begin', 'atomic']);

/** The first words of each statement in `text`, without comments and quoted parts: in lower case, each followed by a space. */
export function* headsOf(text: string, dialect: SqlDialect): Generator<string> {
  const lastSemicolon = text.lastIndexOf(';');
  let [head, words, at] = ['', 0, 0];
  for (;;) {
    const wantsWords = words < FIRST_WORDS || READ_WHOLE.test(head);
    const pattern = PATTERNS[dialect][wantsWords ? 'withWords' : 'withoutWords'];
    pattern.lastIndex = at;
    const found = wantsWords || at <= lastSemicolon ? pattern.exec(text) : null;
    at = pattern.lastIndex;
    if (found === null || found[0] === ';') {
      if (words > 0) yield head;
      if (found === null) return;
      [head, words] = ['', 0];
    } else if (found[1] === undefined) {
      at = endOf(text, at, found[0], dialect);
    } else {
      const word = found[1].slice(0, MAX_WORD).toLowerCase();
      if (words++ < FIRST_WORDS || (KEYWORDS.has(word) && head.length < 200)) head += `${word} `;
    }
  }
}

/** The position after the comment or quoted part whose content begins at `from`. */
function endOf(text: string, from: number, kind: string, dialect: SqlDialect): number {
  if (kind === '--' || kind === '#') return after(text, from, '\n');
  if (kind === '/*') return dialect === 'postgres' ? afterNested(text, from) : after(text, from, '*/');
  if (kind.startsWith('/*')) return from;
  if (kind === "e'" || kind === "E'") return afterEscaped(text, from, "'");
  if (dialect === 'mysql' && kind !== '`') return afterEscaped(text, from, kind);
  return after(text, from, kind === '[' ? ']' : kind);
}

function after(text: string, from: number, closer: string): number {
  const at = text.indexOf(closer, from);
  return at < 0 ? text.length : at + closer.length;
}

function afterEscaped(text: string, from: number, quote: string): number {
  for (let at = from; at < text.length; at += 1) {
    const character = text[at];
    if (character === '\\' || (character === quote && text[at + 1] === quote)) at += 1;
    else if (character === quote) return at + 1;
  }
  return text.length;
}

function afterNested(text: string, from: number): number {
  const marks = /\/\*|\*\//g;
  marks.lastIndex = from;
  for (let depth = 1; depth > 0;) {
    const found = marks.exec(text);
    if (found === null) return text.length;
    depth += found[0] === '/*' ? 1 : -1;
  }
  return marks.lastIndex;
}
