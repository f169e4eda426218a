import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { missing } from '../missing.ts';
import { works } from './server-tools.ts';

/** Outside the checkout, so that all checkouts of a machine share it, and `npm ci` does not remove it. */
const CACHE = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'pawl-tests');

/** Runs a command while it holds a lock on a file. macOS has Perl, but no `flock` command. */
const FLOCK = 'open(my $file, ">", shift) or die $!; flock($file, 2) or die $!; exit(system(@ARGV) ? 1 : 0)';

/**
 * Runs a shell script in a new folder of the cache, unless it has succeeded there before. Several processes may call this at once.
 *
 * @param args the script's `$1`, `$2`, …
 * @returns the folder
 */
export function installedOnce(name: string, script: string, ...args: string[]): string {
  const folder = join(CACHE, name);
  if (isInstalled(name)) return folder;
  mkdirSync(CACHE, { recursive: true });
  const once = `[ ! -e "$0/.installed" ] || exit 0; rm -rf "$0"; mkdir "$0"; cd "$0"\n${script}\ntouch .installed`;
  execFileSync('perl', ['-e', FLOCK, `${folder}.lock`, 'sh', '-ec', once, folder, ...args], {
    stdio: 'pipe',
  });
  return folder;
}

function isInstalled(name: string): boolean {
  return existsSync(join(CACHE, name, '.installed'));
}

/** A shell command that installs the package `$1` into the folder `env`. */
export const CONDA_INSTALL =
  'micromamba create --yes --quiet --prefix "$PWD/env" --override-channels -c conda-forge "$1"';

/** A package of conda-forge, for a server that Debian does not have. */
export class CondaPackage {
  readonly #spec: string;
  readonly #folder: string;

  constructor(name: string, version: string) {
    this.#spec = `${name}=${version}`;
    this.#folder = `${name}-${version}`;
  }

  /**
   * Installs the package if it is missing, or says why it can't. An installation blocks this process, so call this before
   * concurrent tests begin, as `skipIf` does.
   */
  have(): boolean {
    if (isInstalled(this.#folder) || works('micromamba', ['--version'])) {
      installedOnce(this.#folder, CONDA_INSTALL, this.#spec);
      return true;
    }
    return missing(
      this.#spec,
      'Put micromamba on your PATH, and the tests will install it from conda-forge.',
    );
  }

  /** The path of one of the package's programs. Installs the package on first use. */
  program(name: string): string {
    return join(this.bin(), name);
  }

  /** The folder with the package's programs. Installs the package on first use. */
  bin(): string {
    if (!this.have()) throw new Error(`${this.#spec} is not installed, and micromamba is not on PATH.`);
    return join(CACHE, this.#folder, 'env', 'bin');
  }
}
