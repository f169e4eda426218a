import { writeSync } from 'node:fs';
import { open } from '../../src/client/open.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { MemoryFaults } from '../../src/testing/index.ts';

/** Typical user programs without extra error handlers. `argv[2]` selects one. */

const say = (text: string) => void writeSync(1, `${text}\n`);
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

const programs: Record<string, () => Promise<void>> = {
  /** The lease is lost while the work continues. The program only looks at the result of `withLock`. */
  async lost() {
    const faults = new MemoryFaults();
    const pawl = open(memoryEngine({ faults }));
    const error = await pawl
      .withLock('x', { ttlMs: 1500 }, async (lease) => {
        lease.signal.addEventListener('abort', () => say(`aborted ${lease.signal.reason.code}`));
        faults.unreachable = true;
        await pause(2500);
        say('work done');
      })
      .catch((reason) => reason);
    say(`rejected ${error.code}`);
    process.exitCode = 7;
  },

  /** The work ends before the answer to a renewal arrives. */
  async late() {
    const faults = new MemoryFaults();
    const pawl = open(memoryEngine({ faults }));
    faults.onCall = (method) => (method === 'keepAlive' ? { replyDelayMs: 300 } : undefined);
    await pawl.withLock('x', { ttlMs: 1500 }, () => pause(650));
    const renewals = faults.calls.get('keepAlive') ?? 0;
    say('released');
    process.on('exit', () => say(`renewed since: ${(faults.calls.get('keepAlive') ?? 0) - renewals}`));
  },

  /** Does nothing until its signal aborts, like a leader without work. Another client takes the lock away after a while. */
  async wait() {
    const engine = await sqliteEngine({ path: process.argv[3] ?? '' });
    const pawl = open(engine);
    await pawl
      .withLock('x', async ({ signal }) => {
        say('ready');
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
        say('told to stop');
      })
      .catch(() => {});
    await pawl.close();
    await engine.close();
  },

  /** Holds three locks for a long time, and releases them on a signal. */
  async stop() {
    const engine = await sqliteEngine({ path: process.argv[3] ?? '' });
    const pawl = open(engine);
    for (const name of ['x', 'y', 'z']) await pawl.acquire(name, { ttlMs: 600_000 });
    const busy = setInterval(() => {}, 1000);
    process.on('SIGTERM', async () => {
      clearInterval(busy);
      await pawl.close();
      await engine.close();
      say('closed');
    });
    say('ready');
  },
};

await programs[process.argv[2] ?? '']?.();
