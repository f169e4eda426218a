import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, it } from 'vitest';

/** The task of a worker process: it takes a lock, and then adds an amount to an account. */
export interface PausedTask {
  readonly database: 'postgres' | 'mysql' | 'sqlite' | 'redis' | 'file' | 'http' | 's3' | 'dynamodb';
  readonly address: string;
  readonly locks: string;
  readonly adds: number;
  readonly fenced: boolean;
  readonly ttlMs: number;
  /**
   * If this path is set, the worker waits until a file exists there. It waits after it has checked its lease, and before it
   * writes.
   */
  readonly gate?: string;
}

export type PausedReport = 'checked' | 'wrote' | 'refused';

interface Account {
  readonly address: string;
  balance(): Promise<number>;
  /** Sets the account to 100. */
  reset(): Promise<void>;
}

/** Long enough that a worker keeps its lease even if a busy machine stalls it for a few seconds. */
const TTL_MS = 8000;

/** Adds tests in which two processes write to one account. The first process is stopped until its lease has ended. */
export function pausedHolderTests(database: PausedTask['database'], account: () => Account): void {
  const children = new Set<ChildProcess>();
  let folder = '';
  afterEach(() => {
    for (const child of children) child.kill('SIGKILL');
    children.clear();
    if (folder !== '') rmSync(folder, { recursive: true, force: true });
  });

  const start = (task: PausedTask) => {
    const child = fork(
      fileURLToPath(new URL('./paused-worker.ts', import.meta.url)),
      [JSON.stringify(task)],
      {
        execArgv: ['--conditions=pawl-source'],
      },
    );
    children.add(child);
    const reports: PausedReport[] = [];
    child.on('message', (report: PausedReport) => reports.push(report));
    const ended = Promise.all([once(child, 'exit'), once(child, 'disconnect')]);
    return { child, told: reports, ended };
  };

  const runScenario = async (fenced: boolean) => {
    const { address, reset, balance } = account();
    await reset();
    folder = mkdtempSync(join(tmpdir(), 'pawl-pauses-'));
    const shared = { database, address, locks: join(folder, 'locks.db'), fenced, ttlMs: TTL_MS };
    const gate = join(folder, 'gate');
    const a = start({ ...shared, adds: 200, gate });
    while (!a.told.includes('checked')) {
      await Promise.race([once(a.child, 'message'), a.ended]);
      if (a.child.exitCode !== null) throw new Error('The first process ended before its check.');
    }
    a.child.kill('SIGSTOP');
    const b = start({ ...shared, adds: 50 });
    await b.ended;
    expect(b.told).toEqual(['checked', 'wrote']);
    writeFileSync(gate, '');
    a.child.kill('SIGCONT');
    await a.ended;
    return { a: a.told, balance: await balance() };
  };

  it('S7: rejects the late write of a process that was paused beyond its lease', async () => {
    expect(await runScenario(true)).toEqual({ a: ['checked', 'refused'], balance: 150 });
  }, 120_000);

  it("without a fence, a paused process overwrites the next holder's write", async () => {
    expect(await runScenario(false)).toEqual({ a: ['checked', 'wrote'], balance: 300 });
  }, 120_000);
}
