import { accessSync, closeSync, constants, existsSync, openSync, readSync } from 'node:fs';
import { dirname } from 'node:path';
import { pathToFileURL } from 'node:url';

/** The byte of the file's header that is 2 in WAL mode. */
const WRITE_VERSION = 18;

/**
 * The name under which to open a SQLite file only for reading.
 *
 * To read a file in WAL mode, SQLite creates two files beside it. A user without write access would either fail to, or leave
 * files behind that the application can't write. If they don't exist, no process has the database open, so it can be read as it is.
 */
export function nameForReading(path: string): string {
  const isUsual = existsSync(`${path}-wal`) || (mayWrite(path) && mayWrite(dirname(path))) || !usesWal(path);
  return isUsual ? path : `${pathToFileURL(path)}?immutable=1`;
}

function mayWrite(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

function usesWal(path: string): boolean {
  const file = openSync(path, 'r');
  try {
    const version = Buffer.alloc(1);
    readSync(file, version, 0, 1, WRITE_VERSION);
    return version[0] === 2;
  } finally {
    closeSync(file);
  }
}
