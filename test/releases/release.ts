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

/** Each line of this file has the commit and the version of a release. */
const LISTED = readFileSync(join(here, 'releases.txt'), 'utf8')
  .trim()
  .split('\n')
  .map((line) => line.split(' '));

/** All releases, the oldest first. */
export const RELEASES: readonly Release[] = LISTED.map(([commit = '']) => new Release(commit));

/** Finds a release by its version. Three releases have the version 0.1.0, so they also need their commit. */
export function release(version: string, commit?: string): Release {
  const [found, other] = RELEASES.filter(
    ({ name }, i) => LISTED[i]?.[1] === version && name === (commit ?? name),
  );
  if (found === undefined)
    throw new Error(`releases.txt doesn't list ${commit ?? 'a commit'} for ${version}.`);
  if (other !== undefined) throw new Error(`Several releases have the version ${version}. Add a commit.`);
  return found;
}

/** The releases from `first` up to and including `last`. */
export function releasesFrom(first: Release, last = PREVIOUS): readonly Release[] {
  return RELEASES.slice(RELEASES.indexOf(first), RELEASES.indexOf(last) + 1);
}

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
