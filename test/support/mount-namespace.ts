/** Stands in for a container: runs a command in a mount namespace of its own, whose mounts nothing else on the machine sees. */
import { tmpdir } from 'node:os';
import { works } from './servers/server-tools.ts';
import { quoted } from './shell.ts';

/** An ordinary user can only mount as the root of a new user namespace. */
const FLAGS = process.getuid?.() === 0 ? ['--mount'] : ['--mount', '--map-root-user'];

/** Whether this machine allows such a namespace. Many containers don't, so the tests are skipped even with `CI=true`. */
export function haveMountNamespaces(): boolean {
  return works('unshare', [...FLAGS, 'mount', '--bind', tmpdir(), tmpdir()]);
}

/**
 * Wraps a shell command. The process keeps its ID, so a signal reaches the command.
 *
 * @param volumes maps each path on the host to its path in the container. Both must exist.
 */
export function inContainer(volumes: Readonly<Record<string, string>>, command: string): string {
  const mounts = Object.entries(volumes).map((paths) => `mount --bind ${paths.map(quoted).join(' ')}`);
  return `exec unshare ${FLAGS.join(' ')} sh -c ${quoted([...mounts, `exec ${command}`].join(' && '))}`;
}
