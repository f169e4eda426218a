import { spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';

/** Enough ports that two processes would almost certainly get a duplicate without reservations. */
const PORTS_PER_PROCESS = 400;

/** Prints its ports, and keeps running without listening on any of them, like a server that is slow to start. */
const PROGRAM = `
  import { closeSync, writeSync } from 'node:fs';
  import { freePort } from '${new URL('../src/torture/servers/programs.ts', import.meta.url)}';

  const ports = [];
  while (ports.length < ${PORTS_PER_PROCESS}) ports.push(await freePort());
  writeSync(1, JSON.stringify(ports));
  closeSync(1);
  process.stdin.resume();
`;

async function portsOfNewProcess() {
  const child = spawn(process.execPath, ['--input-type=module', '-e', PROGRAM]);
  onTestFinished(() => void child.kill());
  return JSON.parse(await text(child.stdout));
}

it('two servers never get the same port, even from different processes and before either listens', async () => {
  const ports = await Promise.all([portsOfNewProcess(), portsOfNewProcess()]);
  expect(new Set(ports.flat()).size).toBe(2 * PORTS_PER_PROCESS);
});
