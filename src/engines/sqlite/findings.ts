import type { DatabaseSync } from 'node:sqlite';
import type { Finding } from '../engine.ts';

/**
 * Checks a setting that another program can change. The engine makes all other settings itself. No program can find out whether
 * the disk really keeps flushed data.
 */
export function sqliteFindings(db: DatabaseSync): readonly Finding[] {
  const journal = String(db.prepare('PRAGMA journal_mode').get()?.journal_mode);
  const warning = 'another program changed it. Readers and writers now block each other';
  return [{ setting: `journal_mode ${journal}`, warning: journal === 'wal' ? null : warning }];
}
