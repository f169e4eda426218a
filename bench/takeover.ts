/**
 * Checks promise L1: a killed holder blocks the next client only for a short time. The goal is the TTL plus 250 ms, in which Pawl
 * notices that the session has ended. Real `pawl run` processes use one SQLite file. Run nothing else at the same time.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { open } from '../src/client/open.ts';
import { sqliteEngine } from '../src/engines/sqlite/index.ts';

const ROUNDS = 10;
const TTL_MS = 1000;
const SWEEP_MS = 250;

const pawlCommand = fileURLToPath(new URL('../bin/pawl.js', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'pawl-bench-'));
const path = join(folder, 'pawl.db');
const engine = await sqliteEngine({ path });
const pawl = open(engine);

const delaysMs: number[] = [];
for (let round = 0; round < ROUNDS; round += 1) {
  const args = ['run', 'x', '--db', path, '--ttl', `${TTL_MS}ms`, '--', 'sleep', '5'];
  const holder = spawn(process.execPath, [pawlCommand, ...args], { stdio: 'ignore' });
  for await (const { holders } of pawl.watch('x', { everyMs: 10 })) if (holders.length > 0) break;
  const waiting = pawl.acquire('x', { ttlMs: 60_000 });
  // Clients renew their lease at regular times. Each round waits a little longer, so that the holder dies at different times
  // after a renewal.
  await sleep(400 + (round * TTL_MS) / 3 / ROUNDS);
  holder.kill('SIGKILL');
  const killedAt = performance.now();
  const lease = await waiting;
  delaysMs.push(performance.now() - killedAt);
  await lease.release();
}
await pawl.close();
await engine.close();
rmSync(folder, { recursive: true, force: true });

const worst = Math.max(...delaysMs);
console.log(
  `delays after ${ROUNDS} kills, TTL ${TTL_MS} ms: ${delaysMs.map((ms) => ms.toFixed(0)).join(' ')} ms`,
);
console.log(`worst ${worst.toFixed(0)} ms (goal: at most ${TTL_MS + SWEEP_MS} ms)`);
process.exitCode = worst <= TTL_MS + SWEEP_MS ? 0 : 1;
