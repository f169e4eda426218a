import type { DatabaseSync } from 'node:sqlite';
import { rewriteRecord } from '../../../core/old-formats/rewriting.ts';
import { Entries } from '../entries.ts';

/*
 * Before revision 1, the format number doesn't identify the layout, because a file can be marked as format 2 and still
 * have the sessions of format 1. Each step therefore checks the columns.
 */

const RENAME_MESSAGES = `
  ALTER TABLE meta RENAME COLUMN wake_seq TO message_seq;
  ALTER TABLE wake RENAME TO message;
  ALTER TABLE message RENAME COLUMN message TO text;
  DROP INDEX wake_inbox;
  CREATE INDEX message_inbox ON message (inbox);
  UPDATE entry SET value = CAST(json_set(CAST(value AS TEXT), '$.sinceMs', unixepoch() * 1000) AS BLOB)
    WHERE key >= CAST('wait/' AS BLOB) AND key < CAST('wait0' AS BLOB) AND json_valid(CAST(value AS TEXT));
`;

/** An ended session had no `expires_ms`. */
const CONVERT_SESSIONS = `
  ALTER TABLE session RENAME TO old_session;
  CREATE TABLE session (
    id TEXT PRIMARY KEY,
    ttl_ms REAL NOT NULL,
    ended INTEGER NOT NULL,
    due_ms REAL NOT NULL
  ) STRICT, WITHOUT ROWID;
  INSERT INTO session SELECT id, ttl_ms, expires_ms IS NULL, coalesce(expires_ms, 0) FROM old_session;
  DROP TABLE old_session;
  CREATE INDEX session_due ON session (due_ms);
`;

const PAGE = 1000;

/** Converts tables without a revision to format 2, revision 1. Call this within a transaction. */
export function upgradeToRevision1(db: DatabaseSync): void {
  if (hasColumn(db, 'meta', 'wake_seq')) db.exec(RENAME_MESSAGES);
  if (hasColumn(db, 'session', 'expires_ms')) {
    db.exec(CONVERT_SESSIONS);
    rewriteRecords(new Entries(db));
  }
  db.exec('ALTER TABLE meta ADD COLUMN revision INTEGER NOT NULL DEFAULT 1; PRAGMA user_version = 2');
}

/** Converts the records of the first layout to format 2. Their versions stay, because they are the tokens. */
function rewriteRecords(entries: Entries): void {
  for (let page = entries.list('', PAGE); page.length > 0; page = entries.list('', PAGE, page.at(-1)?.key))
    for (const { key, value, version } of page) entries.put(key, rewriteRecord(key, value, version), version);
}

export function hasColumn(db: DatabaseSync, table: string, column: string): boolean {
  return db.prepare('SELECT 1 FROM pragma_table_info(?) WHERE name = ?').get(table, column) !== undefined;
}
