import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import type { Engine } from '../../../src/engines/engine.ts';
import { type SqliteEngineOptions, sqliteEngine } from '../../../src/engines/sqlite/index.ts';
import { type Clock, systemClock, type Timer } from '../../../src/runtime/clock.ts';
import { mustCommit, write } from '../../../src/testing/conformance/subject.ts';

/** A directory for the running test. A concurrent test must pass its own hook, or another test's end removes the directory. */
export function newDirectory(onFinished = onTestFinished): string {
  const directory = mkdtempSync(join(tmpdir(), 'pawl-sqlite-'));
  onFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** The path of a database that does not exist yet. */
export function newPath(onFinished = onTestFinished): string {
  return join(newDirectory(onFinished), 'locks.db');
}

/** An engine that is closed at the end of the test. */
export async function open(path: string, options: Partial<SqliteEngineOptions> = {}): Promise<Engine> {
  const engine = await sqliteEngine({ path, ...options });
  onTestFinished(() => engine.close());
  return engine;
}

export { write };

/** Puts one value. @returns the version of the write. */
export function put(engine: Engine, key: string, value: string): Promise<bigint> {
  return mustCommit(engine, write({ puts: [{ key, value }] }));
}

/** Waits until `condition` returns true. If this takes too long, the test times out. */
export async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 5));
}

/** A clock with times that the test sets. Its timers work normally. */
export class MachineClock implements Clock {
  sinceBoot = 1_000_000;
  boot = 'boot-1';
  wall = 1_700_000_000_000;

  monotonicMs(): number {
    return systemClock.monotonicMs();
  }

  wallMs(): number {
    return this.wall;
  }

  sinceBootMs(): number {
    return this.sinceBoot;
  }

  bootId(): string {
    return this.boot;
  }

  setTimer(delayMs: number, fire: () => void, options?: { keepProcess?: boolean }): Timer {
    return systemClock.setTimer(delayMs, fire, options);
  }
}

export interface Child {
  readonly process: ChildProcess;
  /** The lines that the process has printed. */
  readonly lines: string[];
  /** The exit code, or `null` after a signal. Resolves after all output has arrived. */
  readonly ended: Promise<number | null>;
}

/** Runs a command of `sqlite-child.ts` as a separate process. */
export function startChild(command: string, ...args: string[]): Child {
  const program = fileURLToPath(new URL('sqlite-child.ts', import.meta.url));
  return watch(
    spawn(process.execPath, [program, command, ...args], { stdio: ['ignore', 'pipe', 'inherit'] }),
  );
}

/**
 * Runs a command of `sqlite-child.ts` as a separate process, which cannot write large files.
 *
 * @param blocks the largest size of a file, in the unit of `ulimit -f`
 */
export function startLimitedChild(blocks: number, command: string, ...args: string[]): Child {
  const program = fileURLToPath(new URL('sqlite-child.ts', import.meta.url));
  const script = `trap '' XFSZ; ulimit -f ${blocks}; exec "$0" "$@"`;
  const argv = ['-c', script, process.execPath, program, command, ...args];
  return watch(spawn('/bin/sh', argv, { stdio: ['ignore', 'pipe', 'inherit'] }));
}

function watch(child: ChildProcess): Child {
  onTestFinished(() => {
    child.kill('SIGKILL');
  });
  const lines: string[] = [];
  // The last line may be incomplete. Keep it until the rest arrives.
  let rest = '';
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    const parts = (rest + text).split('\n');
    rest = parts.pop() ?? '';
    lines.push(...parts);
  });
  const ended = once(child, 'close').then(([code]: (number | null)[]) => code ?? null);
  return { process: child, lines, ended };
}
