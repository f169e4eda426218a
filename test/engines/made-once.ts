import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const CACHE = fileURLToPath(new URL('../../node_modules/.cache/servers/', import.meta.url));

/**
 * Creates the data folder for a new server. The first call uses `make`, which takes seconds. Later calls copy the folder that it
 * made. Several processes may call this function at the same time.
 *
 * @param version names the server's version and its settings. Each name has its own copy.
 * @param make creates `folder` with the server's own program
 */
export function madeOnce(version: string, folder: string, make: () => void): void {
  const kept = `${CACHE}${version.replaceAll(/[^\w.-]+/g, '_')}`;
  if (existsSync(kept)) {
    copy(kept, folder);
    return;
  }
  make();
  mkdirSync(CACHE, { recursive: true });
  const mine = `${kept}.${process.pid}`;
  copy(folder, mine);
  try {
    renameSync(mine, kept);
  } catch {
    // Another process has already stored its copy.
    rmSync(mine, { recursive: true, force: true });
  }
}

/** Copies a folder. The files keep their owner, because the server runs as that user. */
function copy(from: string, to: string): void {
  execFileSync('cp', ['-a', from, to], { stdio: 'ignore' });
}
