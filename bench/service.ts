import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Release } from '../test/releases/release.ts';
import { endProcess, freePort } from '../test/support/servers/server-tools.ts';
import { resources } from './resources.ts';

/** Starts a package's `pawl serve` for the running suite. */
export async function serve(release: Release, db: string, port?: number, flags: readonly string[] = []) {
  port ??= await freePort();
  const args = [release.bin, 'serve', '--port', `${port}`, '--db', db, '--log', 'error', ...flags];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const kill = () => endProcess(child, 'SIGKILL');
  resources.defer(kill);
  await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
  if (child.exitCode !== null) throw new Error(`pawl serve ended with ${child.exitCode}.`);
  return { url: `http://127.0.0.1:${port}`, port, pid: child.pid, kill };
}
