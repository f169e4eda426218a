import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { installedOnce } from '../support/servers/installed-once.ts';

const here = fileURLToPath(new URL('./', import.meta.url));

// Prisma generates its client without its schema engine, but would download that program unless it is given one.
const INSTALL = `
  (cd "$1" && cp -r .npmrc package.json package-lock.json mikro-orm-* prisma "$OLDPWD")
  npm ci --ignore-scripts
  for schema in prisma/*.prisma; do
    PRISMA_SCHEMA_ENGINE_BINARY=/usr/bin/true CHECKPOINT_DISABLE=1 node_modules/.bin/prisma generate --schema "$schema"
  done`;

/**
 * Installs the packages of this folder and generates Prisma's clients, once for each machine and lock file. Then the files of
 * this folder can import them. Call it before you load such a file.
 */
export function installLibraries(): void {
  const schemas = readdirSync(join(here, 'prisma')).map((name) => join('prisma', name));
  const hash = createHash('sha256');
  for (const file of ['package-lock.json', ...schemas]) hash.update(readFileSync(join(here, file)));
  const folder = installedOnce(`libraries-${hash.digest('hex').slice(0, 16)}`, INSTALL, here);
  for (const name of ['node_modules', 'generated']) {
    // A rename replaces the link in one step, while other processes use it.
    const draft = join(here, `${name}.${process.pid}`);
    symlinkSync(join(folder, name), draft);
    renameSync(draft, join(here, name));
  }
}

if (import.meta.main) installLibraries();

/** Vitest calls this before the project "libraries". */
export const setup = installLibraries;
