import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const here = fileURLToPath(new URL('./', import.meta.url));
export const ROOT = join(here, '../..');
// Below the project's node_modules, so that a release finds the drivers.
const UNPACKED = join(ROOT, 'node_modules/.cache/releases');

/** The built package of an earlier release. Its fixtures are in `test/releases/<name>`. */
export class Release {
  readonly name: string;
  readonly fixtures: string;
  #folder: string | undefined;

  constructor(name: string) {
    this.name = name;
    this.fixtures = join(here, name);
  }

  /** The folder of the package. It is unpacked on first use. */
  get folder(): string {
    this.#folder ??= unpack(join(this.fixtures, 'package.tgz'));
    return this.#folder;
  }

  /** The release's command `pawl`, as an argument for `node`. */
  get bin(): string {
    return join(this.folder, 'bin/pawl.js');
  }

  /** The URL of the module of an entry point, such as `pawl` or `pawl/engines/sqlite`. */
  resolve(entry: string): string {
    const target = this.#target(entry);
    if (target === undefined) throw new Error(`The release ${this.name} has no entry point ${entry}.`);
    return pathToFileURL(join(this.folder, target.default)).href;
  }

  /** Whether the release has this entry point. */
  has(entry: string): boolean {
    return this.#target(entry) !== undefined;
  }

  #target(entry: string) {
    const { exports } = JSON.parse(readFileSync(join(this.folder, 'package.json'), 'utf8'));
    return exports[`.${entry.slice('pawl'.length)}`];
  }

  /** Imports an entry point of the release into this process. */
  load(entry: string) {
    return import(this.resolve(entry));
  }

  toString(): string {
    return this.name;
  }
}

/** All releases, the oldest first. */
export const RELEASES: readonly Release[] = readFileSync(join(here, 'releases.txt'), 'utf8')
  .trim()
  .split('\n')
  .map((name) => new Release(name));

/** The release `e9f8702`, whose layouts have no revision. */
export const SECOND = RELEASES[1] as Release;

/** The release `811f433e`, the last one before 0.2.0. */
export const THIRD = RELEASES[2] as Release;

/** The release 0.2.0, whose guards and tables differ from those of later releases. */
export const FOURTH = RELEASES[3] as Release;

/** The release 0.3.0, whose Postgres guards check every row. */
export const FIFTH = RELEASES[4] as Release;

/** The release 0.4.0. */
export const SIXTH = RELEASES[5] as Release;

/** The release 0.5.0, whose Postgres `guard` function differs from that of later releases. */
export const SEVENTH = RELEASES[6] as Release;

/** The release that must keep running beside today's code. */
export const PREVIOUS = RELEASES.at(-1) as Release;

function unpack(archive: string): string {
  const folder = join(
    UNPACKED,
    createHash('sha256').update(readFileSync(archive)).digest('hex').slice(0, 16),
  );
  if (existsSync(folder)) return folder;
  mkdirSync(UNPACKED, { recursive: true });
  const draft = mkdtempSync(`${folder}-`);
  execFileSync('tar', ['-xzf', archive, '-C', draft]);
  try {
    renameSync(draft, folder);
  } catch (error) {
    // Another test file has unpacked it meanwhile.
    rmSync(draft, { recursive: true });
    if (!existsSync(folder)) throw error;
  }
  return folder;
}
