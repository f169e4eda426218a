import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const here = fileURLToPath(new URL('./', import.meta.url));
export const ROOT = join(here, '../..');
/** The folder with the previous release's package, programs and surface. */
export const PACKED = join(here, 'previous');
// Below the project's node_modules, so that a release finds the drivers.
const UNPACKED = join(ROOT, 'node_modules/.cache/releases');

/** The built package of a release. */
export class Release {
  readonly name: string;
  readonly #archive: string;
  #folder: string | undefined;

  constructor(name: string, archive = join(PACKED, 'package.tgz')) {
    this.name = name;
    this.#archive = archive;
  }

  /** The folder of the package. It is unpacked on first use. */
  get folder(): string {
    this.#folder ??= unpack(this.#archive);
    return this.#folder;
  }

  /** The release's command `pawl`, as an argument for `node`. */
  get bin(): string {
    return join(this.folder, 'bin/pawl.js');
  }

  /** The URL of the module of an entry point, such as `pawl` or `pawl/engines/sqlite`. */
  resolve(entry: string): string {
    const { exports } = JSON.parse(readFileSync(join(this.folder, 'package.json'), 'utf8'));
    const target = exports[`.${entry.slice('pawl'.length)}`];
    if (target === undefined) throw new Error(`The release ${this.name} has no entry point ${entry}.`);
    return pathToFileURL(join(this.folder, target.default)).href;
  }

  /** Imports an entry point of the release into this process. */
  load(entry: string) {
    return import(this.resolve(entry));
  }

  toString(): string {
    return this.name;
  }
}

/** Each line has the commit and the version of a release, the oldest first. */
export const RELEASE_LIST = join(here, 'releases.txt');

const [commit = '', version = ''] = readFileSync(RELEASE_LIST, 'utf8').trim().split(/\s/).slice(-2);

/** The latest release, which must keep running beside today's code. Its name is its commit. */
export const PREVIOUS = new Release(commit);
export const PREVIOUS_VERSION = version;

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
