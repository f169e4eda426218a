/**
 * Recognizes the application's database without opening it, if this process already has it open.
 *
 * Just reading it with a second SQLite library drops the first one's file locks, and can roll back a transaction that the first
 * is still writing. So we read the file through the descriptor that exists, which leaves its locks alone.
 */

import { fstatSync, readSync, statSync } from 'node:fs';
import { openDescriptors } from '../../runtime/machine.ts';
import { APPLICATION_ID } from './schema.ts';

/** The definitions of the first tables are on the first page, which is at most this large. */
const MAX_PAGE_BYTES = 65_536;
/** See https://sqlite.org/fileformat.html#the_database_header */
const APPLICATION_ID_OFFSET = 68;

/** Whether this process has the file open, and it has tables, but not Pawl's. False if that can't be told. */
export function isOtherDatabaseInUse(path: string): boolean {
  // A new database has its tables only in the log. Read that first, because a checkpoint moves them to the file.
  const log = beginningOf(`${path}-wal`);
  const file = beginningOf(path);
  if (file === undefined) return false;
  const has = (text: string) => file.includes(text) || log?.includes(text) === true;
  const isMarked = file.readInt32BE(APPLICATION_ID_OFFSET) === APPLICATION_ID;
  // Pawl's tables have no mark if they were restored from an SQL dump.
  return !isMarked && has('CREATE TABLE') && !has('message_seq');
}

function beginningOf(path: string): Buffer | undefined {
  const file = unlessFailing(() => statSync(path, { bigint: true }));
  if (file === undefined) return undefined;
  const descriptor = openDescriptors().find((each) => {
    const found = unlessFailing(() => fstatSync(each, { bigint: true }));
    return found?.ino === file.ino && found.dev === file.dev;
  });
  if (descriptor === undefined) return undefined;
  const bytes = Buffer.alloc(MAX_PAGE_BYTES);
  unlessFailing(() => readSync(descriptor, bytes, 0, bytes.length, 0));
  return bytes;
}

/** The file may be missing, and another thread may close a descriptor at any time. */
function unlessFailing<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
