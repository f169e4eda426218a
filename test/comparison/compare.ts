/**
 * Measures the table of docs/comparison.md: `node test/comparison/compare.ts`. Each program runs in two processes. The first
 * process is stopped until its lock has ended.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { fileURLToPath } from 'node:url';
import { RedisServer } from '../support/servers/redis-server.ts';
import { endProcess } from '../support/servers/server-tools.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const PAGE = join(root, 'docs/comparison.md');

/** Each has a program `with-NAME.ts` in this folder. */
const LIBRARIES = ['Pawl', 'redlock', 'redis-semaphore', 'verrou'];
/** The places where the first process is stopped. `invoice.ts` uses the same names. */
const PLACES = ['working', 'writing'] as const;
/** The total of the invoice at the start. `FIRST` and `SECOND` are the amounts that the two processes add. */
const BEFORE = 100;
const FIRST = 10;
const SECOND = 50;

/** The rows of the table in docs/comparison.md. */
export function rowsOfPage(): string[] {
  return readFileSync(PAGE, 'utf8')
    .split('\n')
    .filter((line) => line.startsWith('| '))
    .slice(2);
}

/** Runs the programs. @returns the rows that the table must have. */
export async function measureRows(): Promise<string[]> {
  const redis = new RedisServer();
  const folder = mkdtempSync(join(root, 'test', '.snippets-'));
  const processes: ChildProcess[] = [];
  try {
    await redis.start();
    let runs = 0;
    const measure = (program: string, place: string): Promise<string> => {
      runs += 1;
      const invoices = join(folder, `${runs}.db`);
      // Each run uses a separate database of the same Redis server.
      const environment = { REDIS_URL: `redis://127.0.0.1:${redis.port}/${runs}`, INVOICES: invoices };
      const start = (more: Record<string, string>) => {
        const started = startProgram(program, { ...environment, ...more });
        processes.push(started);
        return started;
      };
      return stopTheFirst(start, place, invoices);
    };
    const rows = LIBRARIES.map(async (name) => {
      const program = join(import.meta.dirname, `with-${name.toLowerCase()}.ts`);
      const cells = await Promise.all(PLACES.map((place) => measure(program, place)));
      return `| ${[name, ...cells].join(' | ')} |`;
    });
    return await Promise.all(rows);
  } finally {
    for (const each of processes) await endProcess(each, 'SIGKILL');
    await redis.stop();
    rmSync(folder, { recursive: true, force: true });
  }
}

function startProgram(file: string, environment: Record<string, string>): ChildProcess {
  return spawn(process.execPath, ['--conditions=pawl-source', '--no-warnings', file], {
    env: { ...process.env, ...environment },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
}

/**
 * Runs one program in two processes, and stops the first one.
 *
 * @returns the text for a cell of the table
 */
async function stopTheFirst(
  start: (environment: Record<string, string>) => ChildProcess,
  place: string,
  invoices: string,
): Promise<string> {
  const first = start({ PRICE: `${FIRST}`, STOP: place });
  const firstStderr = collectStderr(first);
  const stopped = await Promise.race([once(first.stdout ?? first, 'data'), once(first, 'exit')]);
  if (!String(stopped[0]).includes('stopped'))
    throw new Error(`It ended before it was stopped: ${firstStderr()}`);

  const second = start({ PRICE: `${SECOND}` });
  const secondStderr = collectStderr(second);
  const [secondCode] = await once(second, 'close');
  if (secondCode !== 0) throw new Error(`The second process failed: ${secondStderr()}`);

  first.kill('SIGCONT');
  await once(first, 'close');
  // Pawl's log shares the standard error.
  const error = firstStderr()
    .split('\n')
    .find((line) => !line.startsWith('pawl: '));
  return `${describeTotal(totalIn(invoices))}; throws ${error ? `\`${error}\`` : 'nothing'}`;
}

/** Says whether the amount of the second process is still in the total. */
function describeTotal(total: number): string {
  if (total === BEFORE + SECOND) return 'the 50 is there';
  if (total === BEFORE + FIRST) return '**the 50 is lost**';
  throw new Error(`The total is ${total}.`);
}

function totalIn(invoices: string): number {
  const db = new DatabaseSync(invoices);
  const total = Number(db.prepare('SELECT total FROM invoice WHERE id = 42').get()?.total);
  db.close();
  return total;
}

/**
 * Collects what a process writes to its standard error.
 *
 * @returns a function that returns this text
 */
function collectStderr(process: ChildProcess): () => string {
  let text = '';
  process.stderr?.on('data', (chunk) => {
    text += chunk;
  });
  return () => text.trim();
}

if (process.argv[1] === fileURLToPath(import.meta.url)) console.log((await measureRows()).join('\n'));
