/**
 * Keeps the connections that Pawl must not close, because the file may be the application's.
 *
 * File locks belong to the process, so a copy of SQLite doesn't see those of another copy in the same process. When it closes the
 * file, it drops the other's locks, takes itself for the last user, and deletes the write-ahead log that the other is still
 * writing to. See https://sqlite.org/howtocorrupt.html, sections 2.2 and 2.3.
 */

import { statSync } from 'node:fs';
import type { DatabaseSync } from 'node:sqlite';

/** Holding a connection here also keeps the garbage collector from closing it. */
const kept = new Map<DatabaseSync, { readonly path: string; readonly file: string | undefined }>();

/** Call this instead of `db.close()`. The connection must not be in a transaction. */
export function keepOpen(db: DatabaseSync, path: string): void {
  // On Windows, locks belong to the handle, and an open file can't be deleted.
  if (process.platform === 'win32') db.close();
  else kept.set(db, { path, file: fileAt(path) });
}

/** Hands out a kept connection to this file, so that a client that keeps retrying doesn't run out of file descriptors. */
export function takeKept(path: string): DatabaseSync | undefined {
  const file = kept.size === 0 ? undefined : fileAt(path);
  for (const [db, each] of kept) {
    if (file === undefined || each.path !== path || each.file !== file) continue;
    kept.delete(db);
    return db;
  }
  return undefined;
}

/** Identifies the file. An empty one doesn't count, because a connection remembers the log from before it was emptied. */
function fileAt(path: string): string | undefined {
  try {
    const { dev, ino, size } = statSync(path, { bigint: true });
    return size === 0n ? undefined : `${dev} ${ino}`;
  } catch {
    return undefined;
  }
}
