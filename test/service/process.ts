import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { onTestFinished } from 'vitest';

/** Starts a program that prints one JSON object in each line. It is killed when the test ends. */
export function startLogging(args: readonly string[], env: Record<string, string>) {
  const child = spawn(process.execPath, ['--conditions=pawl-source', ...args], {
    env: { ...process.env, ...env },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const lines = [];
  createInterface(child.stdout).on('line', (line) => lines.push(JSON.parse(line)));
  return { child, lines, exitCode: once(child, 'close').then(([code]) => code) };
}
