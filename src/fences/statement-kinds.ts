import type { SqlDialect } from '../adapters/sql.ts';

/** Comments, and texts and names in quotes. MySQL runs what stands in a comment that begins with `/*!`. */
const QUOTED: Readonly<Record<SqlDialect, RegExp>> = {
  postgres:
    /--.*|\/\*[\s\S]*?\*\/|\be'(?:[^'\\]|\\[\s\S]|'')*'|'[^']*'|"[^"]*"|(?<![\w$])(\$(?:[a-z_]\w*)?\$)[\s\S]*?\1/gi,
  mysql: /(?:--\s|#).*|\/\*M?!\d*|\/\*[\s\S]*?\*\/|'(?:[^'\\]|\\[\s\S])*'|"(?:[^"\\]|\\[\s\S])*"|`[^`]*`/g,
  sqlite: /--.*|\/\*[\s\S]*?\*\/|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]/g,
};

const TO_SAVEPOINT = String.raw`\s+(?:(?:work|transaction)\s+)?to\b`;
const EVERYWHERE = `begin|commit|rollback(?!${TO_SAVEPOINT})`;

/** How the statements begin that start or end a transaction. For MySQL, see "Statements That Cause an Implicit Commit" in its manual. */
const STARTS: Readonly<Record<SqlDialect, string>> = {
  postgres: String.raw`${EVERYWHERE}|end|abort|(?:start|prepare)\s+transaction`,
  mysql:
    String.raw`${EVERYWHERE}|start|xa|(?:create|drop)(?!\s+(?:or\s+replace\s+)?temporary|\s+prepare)|alter|rename|truncate|grant|revoke|` +
    String.raw`lock|flush|reset|(?:un)?install|(?:analyze|check|optimize|repair)(?:\s+\w+)?\s+tables?|set\s[^;]*\bautocommit|set\s+password`,
  sqlite: `${EVERYWHERE}|end`,
};

const atStart = (dialect: SqlDialect) => new RegExp(String.raw`(?:^|;)\s*(?:${STARTS[dialect]})\b`, 'i');
const AT_START = { postgres: atStart('postgres'), mysql: atStart('mysql'), sqlite: atStart('sqlite') };
/** Most texts are one statement that begins with an ordinary word. */
const ORDINARY = /^\s*(?:select|insert|update|delete|with)\b[^;]*;?\s*$/i;
/** The body of a trigger or function has statements, and ends with `; END`. */
const BODY = /\b(?:begin\s+atomic|create\s+(?:temp\w*\s+)?trigger\b[^;]*?\bbegin)\b[\s\S]*?;\s*end\b/gi;
const ROLLBACK_TO = new RegExp(String.raw`^\s*rollback${TO_SAVEPOINT}[^;]*;?\s*$`, 'i');

/** Whether one of the statements in `text` begins or ends a transaction. This finds mistakes, not attacks. */
export function endsTransaction(text: string, dialect: SqlDialect): boolean {
  if (ORDINARY.test(text)) return false;
  return AT_START[dialect].test(text.replace(QUOTED[dialect], ' ').replace(BODY, 'body'));
}

export function isRollbackToSavepoint(text: string): boolean {
  return ROLLBACK_TO.test(text);
}
