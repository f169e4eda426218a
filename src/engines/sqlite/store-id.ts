import { createHash, randomUUID } from 'node:crypto';
import { statSync } from 'node:fs';
import type { SqliteConnection } from './connection.ts';

const KEY = "CAST('store/id' AS BLOB)";
const READ = `SELECT CAST(value AS TEXT) AS origin, boot_id AS bootId FROM entry, meta WHERE key = ${KEY}`;
const CREATE = `INSERT OR IGNORE INTO entry (key, value, version) VALUES (${KEY}, CAST(? AS BLOB), 1)`;

/**
 * Implements `storeId`. The origin is a random record, which the first server writes. A copy of the file has that too, so the rest
 * of the ID names the machine and the file's inode, which are the same in all containers that share a volume.
 */
export function readStoreId({ db, checkFile }: SqliteConnection, path: string): string | undefined {
  try {
    checkFile();
    const read = db.prepare(READ);
    if (read.get() === undefined) db.prepare(CREATE).run(randomUUID());
    const { origin, bootId } = read.get() as { origin: string; bootId: string };
    const { dev, ino } = statSync(path, { bigint: true });
    // The ID goes into an HTTP header, so hashing also keeps a damaged record from breaking responses.
    return [origin, `${bootId} ${dev} ${ino}`].map(digest).join('.');
  } catch {
    // The file is busy, or has just been replaced. A server that names no store is accepted.
    return undefined;
  }
}

function digest(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16);
}
