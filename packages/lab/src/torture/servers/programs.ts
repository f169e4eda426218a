import { type ChildProcess, execFileSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { accessSync, constants, existsSync, readdirSync } from 'node:fs';
import { createServer } from 'node:net';
import { delimiter, join } from 'node:path';

/* Functions that all servers use. They only run programs that are installed on this machine, and never install any. */

/** Finds a program on `PATH` or in the given folders. */
export function findProgram(name: string, folders: readonly string[] = []): string | undefined {
  return [...(process.env.PATH ?? '').split(delimiter), ...folders]
    .filter((folder) => folder !== '')
    .map((folder) => join(folder, name))
    .find(isExecutable);
}

/** The folders `<base>/<version>/bin`, the highest version first. */
export function versionedFolders(base: string): string[] {
  const versions = existsSync(base) ? readdirSync(base).sort((a, b) => Number(b) - Number(a)) : [];
  return versions.map((version) => join(base, version, 'bin'));
}

/**
 * A free port below 32768. The system uses the higher ports for outgoing connections. Such a connection could take the port while
 * the server is down. No other caller gets the same port, in any process, until this process exits.
 */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < 100; attempt += 1) {
    const port = randomInt(10_000, 32_768);
    if ((await reserve(port)) && (await isFree(port))) return port;
  }
  throw new Error('There is no free port from 10000 to 32767.');
}

/**
 * A TCP port looks free while its server is starting or restarting. So we bind the UDP port with the same number as a marker that
 * other processes can see. It doesn't interfere with the server, and the system removes it when this process exits.
 *
 * @returns false if somebody has reserved the port already
 */
function reserve(port: number): Promise<boolean> {
  const marker = createSocket('udp4').unref();
  return new Promise((resolve) => {
    // A machine that forbids UDP can still run servers, only without reservations.
    marker.once('error', ({ code }: NodeJS.ErrnoException) =>
      marker.close(() => resolve(code !== 'EADDRINUSE')),
    );
    marker.bind(port, '127.0.0.1', () => resolve(true));
  });
}

function isFree(port: number): Promise<boolean> {
  const probe = createServer();
  return new Promise((resolve) => {
    probe.once('error', () => resolve(false));
    probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)));
  });
}

/** Ends a process if it still runs, and waits for its end. */
export async function endProcess(child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> {
  if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const ended = new Promise((resolve) => child.once('exit', resolve));
  child.kill(signal);
  // If the process is paused, it must continue. Otherwise it does not handle the signal.
  child.kill('SIGCONT');
  await ended;
}

export function isRoot(): boolean {
  return process.getuid?.() === 0;
}

/** The ids of a user. `undefined` if this machine has no such user. */
export function userIds(user: string): { readonly uid: number; readonly gid: number } | undefined {
  try {
    const id = (flag: string) =>
      Number(execFileSync('id', [flag, user], { encoding: 'utf8', stdio: 'pipe' }));
    return { uid: id('-u'), gid: id('-g') };
  } catch {
    return undefined;
  }
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
