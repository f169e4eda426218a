/**
 * Measures how much an attacker slows down a normal client. Compares how long the client's acquire with release takes, with and
 * without an attack. The result is the 99th percentile: 99 of 100 are faster.
 *
 * The attacker is a separate process on the same machine, so it also uses processor time. Run nothing else at the same time.
 *
 *   node bench/hostile.ts [--seconds N]
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { connect } from '../src/client/connect.ts';
import { endProcess } from '../test/engines/server-tools.ts';
import { ServerProcess } from '../test/faults/server-process.ts';
import { measureCycles } from './measure.ts';
import { pawlClient } from './pawl-client.ts';

const { values } = parseArgs({ options: { seconds: { type: 'string', default: '5' } } });
const forMs = Number(values.seconds) * 1000;
const ATTACKER = fileURLToPath(new URL('attacker.ts', import.meta.url));
const WAYS = [
  'garbage',
  'ids used twice',
  'half frames',
  'frames of 100 MB',
  'no reading',
  'a flood of acquires',
  '10,000 connections',
];
/** How many locks the normal client uses at the same time. */
const AT_ONCE = 8;
/** The goal: the 99th percentile during an attack is at most this many times as high as without an attack. */
const GOAL = 5;

const folder = mkdtempSync(join(tmpdir(), 'pawl-bench-'));
const server = new ServerProcess(join(folder, 'pawl.db'));
try {
  await server.start();
  const client = pawlClient(await connect(server.url));
  const quiet = await measureCycles(client, AT_ONCE, forMs);
  console.log(`without: ${quiet.perSecond.toFixed(0)} cycles/s, p99 ${quiet.p99Ms.toFixed(1)} ms`);
  for (const way of WAYS) {
    const attacker = spawn(process.execPath, ['--no-warnings', ATTACKER, way, server.url], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const { perSecond, p99Ms } = await measureCycles(client, AT_ONCE, forMs);
    await endProcess(attacker, 'SIGKILL');
    const ratio = p99Ms / quiet.p99Ms;
    console.log(
      `${way}: ${perSecond.toFixed(0)} cycles/s, p99 ${p99Ms.toFixed(1)} ms, ${ratio.toFixed(1)} times   goal <= ${GOAL}: ${ratio <= GOAL ? 'reached' : 'missed'}`,
    );
  }
  await client.close();
} finally {
  await server.kill();
  rmSync(folder, { recursive: true, force: true });
}
