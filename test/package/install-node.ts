import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** Installs a major version of Node into `folder`, unless it is already there or is running the tests. @returns its path */
export function installNode(major: number, folder: string): string {
  if (major === Number.parseInt(process.versions.node, 10)) return process.execPath;
  const [prefix, name] = [join(folder, `node-${major}`), `node-${process.platform}-${process.arch}`];
  if (!existsSync(prefix))
    execFileSync('npm', ['install', '--prefix', prefix, `${name}@${major}`], { cwd: folder });
  return join(prefix, 'node_modules', name, 'bin/node');
}
