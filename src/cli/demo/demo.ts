import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { systemClock } from '../../runtime/clock.ts';
import { openSqlite } from '../../sqlite/driver.ts';
import { EXIT, exitCodeOfSignal } from '../output/exit-codes.ts';
import { paint, print } from '../output/terminal.ts';
import type { Report, Task } from './story.ts';

const TTL_MS = 1000;
const START = 100;
const A_ADDS = 200;
const B_ADDS = 50;

/**
 * Runs `pawl demo`: two processes write to an account, and one of them writes too late. The first time, a fence rejects the
 * late write. The second time, there is no fence.
 *
 * @returns the exit code.
 */
export async function demo(): Promise<number> {
  printLines(
    `An account has ${START}. Process A adds ${A_ADDS}, and process B adds ${B_ADDS}. Each does so under a lock, with a lease of ${TTL_MS} ms.`,
    'A checks its lease. Then it is stopped for longer than the lease lasts. Then it writes.',
  );
  const expected = START + A_ADDS + B_ADDS;
  const fenced = await runScenario(true);
  const unfenced = await runScenario(false);
  const isAsExpected =
    fenced.balance === expected &&
    fenced.rejected &&
    unfenced.balance === START + A_ADDS &&
    !unfenced.rejected;
  if (!isAsExpected) {
    printLines(
      '',
      `The demo went wrong: the account ends at ${fenced.balance} with the fence, and at ${unfenced.balance} without. This machine may be too busy. Try again.`,
    );
    return EXIT.failed;
  }
  printLines(
    '',
    paint('green', `With the fence, the account ends at ${expected}, which is correct.`),
    paint('red', `Without the fence, it ends at ${unfenced.balance}: B's deposit of ${B_ADDS} is lost.`),
    'The lock behaved the same both times. Only the database can reject a late write, which it recognizes by its lower token.',
  );
  return EXIT.ok;
}

/**
 * Runs the two processes of the demo once.
 *
 * @returns the money in the account at the end, and whether the fence rejected a write.
 */
async function runScenario(fenced: boolean): Promise<{ balance: number; rejected: boolean }> {
  printLines('', fenced ? 'With the fence' : 'Without the fence');
  const folder = mkdtempSync(join(tmpdir(), 'pawl-demo-'));
  const workers: Worker[] = [];
  const cleanUp = () => {
    for (const worker of workers) worker.signal('SIGKILL');
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  };
  const removeHandlers = onInterrupt(cleanUp);
  try {
    const ledger = join(folder, 'ledger.db');
    const db = openSqlite(ledger);
    db.exec(`CREATE TABLE account (balance INTEGER NOT NULL); INSERT INTO account VALUES (${START})`);
    const gate = join(folder, 'gate');
    const shared = { locks: join(folder, 'locks.db'), ledger, ttlMs: TTL_MS, fenced };
    const startedAt = systemClock.monotonicMs();
    const logStep = (who: string, what: string) => {
      const ms = Math.round(systemClock.monotonicMs() - startedAt);
      printLines(`  ${String(ms).padStart(5)} ms  ${who}  ${what}`);
    };

    const a = new Worker('A', { ...shared, adds: A_ADDS, gate }, logStep);
    workers.push(a);
    await a.until('checked');
    // Windows has no such signals. There it is enough that A blocks its event loop until the gate opens.
    const hasSignals = process.platform !== 'win32';
    if (hasSignals) a.signal('SIGSTOP');
    logStep('A', `is stopped (${hasSignals ? 'SIGSTOP' : 'its event loop is blocked'})`);
    const b = new Worker('B', { ...shared, adds: B_ADDS }, logStep);
    workers.push(b);
    await b.ended;
    writeFileSync(gate, '');
    logStep('A', `resumes${hasSignals ? ' (SIGCONT)' : ''}, unaware that its lease has expired`);
    if (hasSignals) a.signal('SIGCONT');
    await a.ended;
    const balance = Number(db.prepare('SELECT balance FROM account').get()?.balance);
    logStep(' ', `the account is at ${balance}`);
    db.close();
    return { balance, rejected: a.reported.has('refused') };
  } finally {
    removeHandlers();
    cleanUp();
  }
}

/**
 * Calls `cleanUp` before a signal ends this process. Otherwise, stopped processes and files would stay behind.
 *
 * @returns a function that removes the signal handlers.
 */
function onInterrupt(cleanUp: () => void): () => void {
  const undo = (['SIGINT', 'SIGTERM', 'SIGHUP'] as const).map((signal) => {
    const end = () => {
      cleanUp();
      process.exit(exitCodeOfSignal(signal));
    };
    process.once(signal, end);
    return () => process.off(signal, end);
  });
  return () => {
    for (const each of undo) each();
  };
}

/** One of the two processes of `pawl demo`. This class prints what the process reports. */
class Worker {
  readonly ended: Promise<void>;
  /** The kinds of reports that the process has sent so far. */
  readonly reported = new Set<Report['kind']>();
  readonly #child: ChildProcess;
  readonly #waits: { kind: Report['kind']; resolve(): void }[] = [];

  constructor(name: string, task: Task, logStep: (who: string, what: string) => void) {
    const ending = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
    const file = fileURLToPath(new URL(`./worker.${ending}`, import.meta.url));
    this.#child = fork(file, [JSON.stringify(task)], { execArgv: [] });
    this.#child.on('message', (report: Report) => {
      this.reported.add(report.kind);
      logStep(name, textOf(report));
      for (const wait of this.#waits) if (wait.kind === report.kind) wait.resolve();
    });
    // The last reports can arrive after the process has exited. So also wait until the channel is closed.
    this.ended = Promise.all([once(this.#child, 'exit'), once(this.#child, 'disconnect')]).then(() => {});
  }

  /** Resolves when the process has sent a report of this kind, or has ended. */
  until(kind: Report['kind']): Promise<void> {
    const received = new Promise<void>((resolve) => this.#waits.push({ kind, resolve }));
    return Promise.race([received, this.ended]);
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }
}

function textOf(report: Report): string {
  switch (report.kind) {
    case 'read':
      return `holds the lock with token ${report.token} and reads ${report.balance}`;
    case 'checked':
      return 'has checked that it holds the lock, and is about to write';
    case 'wrote':
      return `writes ${report.balance} with token ${report.token}`;
    case 'lost':
      return `learns only after the write that its lease with token ${report.token} has expired`;
    case 'refused':
      return `is rejected: token ${report.token} is lower than ${report.highest}; it acquires the lock again`;
  }
}

function printLines(...lines: readonly string[]): void {
  print(`${lines.join('\n')}\n`);
}
