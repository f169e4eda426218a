import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/* Tokens come from transaction IDs, and sessions belong to the server. Only the server's own files preserve both. */

export function dump(serverFolder: string): Record<string, string> {
  const folder = join(serverFolder, 'version-2');
  return Object.fromEntries(
    readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), 'base64')]),
  );
}

/** Call this before the server starts. It then gives each session its full TTL again. */
export function restore(serverFolder: string, files: Record<string, string>): void {
  const folder = join(serverFolder, 'version-2');
  mkdirSync(folder);
  for (const [name, bytes] of Object.entries(files)) writeFileSync(join(folder, name), bytes, 'base64');
}
