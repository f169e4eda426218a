import type { DatabaseSync } from 'node:sqlite';
import { StoreUnusableError } from '../../errors/index.ts';
import { nameOf } from '../../sqlite/mounts.ts';
import type { Finding } from '../engine.ts';
import { tokensAheadFindings } from '../tokens-ahead.ts';
import { checkAccess } from './opening.ts';

/**
 * Checks SQLite's version, and what another program can change: the journal mode and the file's permissions. The engine sets
 * everything else itself. There is no way to check whether the disk really keeps flushed data.
 */
export function sqliteFindings(db: DatabaseSync, path: string, wallMs: number): readonly Finding[] {
  const journal = String(db.prepare('PRAGMA journal_mode').get()?.journal_mode);
  const last = String(db.prepare('SELECT CAST(version AS TEXT) AS last FROM meta').get()?.last ?? 0);
  const warning = 'another program changed it. Readers and writers now block each other';
  return [
    { setting: `journal_mode ${journal}`, warning: journal === 'wal' ? null : warning },
    ...accessFindings(path),
    ...tokensAheadFindings(BigInt(last), wallMs),
    ...versionFindings(String(db.prepare('SELECT sqlite_version() AS version').get()?.version)),
  ];
}

/** Warns about the WAL-reset bug, whose fix was also backported to two older versions: https://sqlite.org/wal.html#walresetbug */
function versionFindings(version: string): Finding[] {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number);
  const fixedPatch = { 44: 6, 50: 7, 51: 3 }[minor] ?? Number.POSITIVE_INFINITY;
  if (major > 3 || minor > 51 || patch >= fixedPatch) return [];
  const warning =
    'in rare cases, processes that write at the same time can corrupt the file. ' +
    'Upgrade to a runtime with SQLite 3.51.3 or newer, such as the latest Node 26';
  return [{ setting: `SQLite ${version}`, warning }];
}

/** An open file stays writable when its permissions change. Only the next process would notice. */
function accessFindings(path: string): Finding[] {
  try {
    checkAccess(path, nameOf(path));
    return [];
  } catch (error) {
    if (!(error instanceof StoreUnusableError)) throw error;
    return [
      { setting: 'opening the file is refused', warning: `a new process gets no lock. ${error.message}` },
    ];
  }
}
