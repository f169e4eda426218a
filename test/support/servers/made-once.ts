import { execFile } from 'node:child_process';
import { createHash, randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, renameSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const CACHE = fileURLToPath(new URL('../../../node_modules/.cache/servers/', import.meta.url));

/**
 * Creates the data folder for a new server. The first call uses `make`, which takes seconds. Later calls copy the folder that it
 * made. Several tests or processes may call this function at the same time.
 *
 * @param version names the server's version and its settings. Each name has its own copy.
 * @param make creates `folder` with the server's own program
 */
export async function madeOnce(version: string, folder: string, make: () => Promise<unknown>): Promise<void> {
  // MariaDB's version includes the path of its program, which can be too long for a file name.
  const kept = CACHE + createHash('sha256').update(version).digest('hex');
  if (existsSync(kept)) {
    await copyFolder(kept, folder);
    return;
  }
  await make();
  mkdirSync(CACHE, { recursive: true });
  const mine = `${kept}.${randomUUID()}`;
  await copyFolder(folder, mine);
  try {
    renameSync(mine, kept);
  } catch {
    // Another call has already stored its copy.
    await rm(mine, { recursive: true, force: true });
  }
}

/** Copies a folder. The files keep their owner, because the server runs as that user. */
export async function copyFolder(from: string, to: string): Promise<void> {
  await promisify(execFile)('cp', ['-a', from, to]);
}
