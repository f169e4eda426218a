import { spawn } from 'node:child_process';
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** A program and its arguments. */
type Command = readonly string[];

interface Settings {
  readonly seed: string;
  /** Each group's output goes into a file in this folder. */
  readonly folder: string;
  readonly print: (text: string | Buffer) => void;
  /** Stops the running group, and skips the rest. */
  readonly signal?: AbortSignal;
}

/** A crashed program can leave a process behind that keeps its output open, so we only wait this long for the rest. */
const LAST_OUTPUT_MS = 2000;

/** @returns why the command failed, or `undefined` if it passed */
function runCommand(
  [program, ...args]: Command,
  { seed, print, signal }: Settings,
): Promise<string | undefined> {
  const env = { ...process.env, PAWL_SEED: seed, NO_COLOR: '1' };
  const child = spawn(program, args, { env, signal, stdio: ['ignore', 'pipe', 'pipe'] });
  for (const output of [child.stdout, child.stderr]) {
    output.on('data', print);
    child.on('exit', () => setTimeout(() => output.destroy(), LAST_OUTPUT_MS).unref());
  }
  child.on('error', ({ message }) => print(`${message}\n`));
  return new Promise((resolve) =>
    child.on('close', (code, killedBy) => {
      const ending = signal?.aborted ? 'was interrupted' : `ended with ${killedBy ?? `code ${code}`}`;
      resolve(code === 0 && !signal?.aborted ? undefined : `${[program, ...args].join(' ')} ${ending}`);
    }),
  );
}

/** Runs a group's commands at the same time. @returns its lines for the summary, and whether it passed */
async function runGroup(name: string, commands: readonly Command[], settings: Settings) {
  const file = join(settings.folder, `${name}.log`);
  writeFileSync(file, '');
  // Writing synchronously keeps the output even if this process is killed.
  const print = (text: string | Buffer) => {
    appendFileSync(file, text);
    settings.print(text);
  };
  const repeat = `PAWL_SEED=${settings.seed} npm run test:long -- ${name}`;
  print(`\n${repeat}\n`);
  const startMs = performance.now();
  const failures = (
    await Promise.all(commands.map((each) => runCommand(each, { ...settings, print })))
  ).filter(Boolean);
  const title = `${name} (${Math.round((performance.now() - startMs) / 1000)} s)`;
  if (failures.length === 0) return { hasPassed: true, lines: [`passed   ${title}`] };
  const details = [...failures, `Output: ${file}`, `Repeat: ${repeat}`];
  return { hasPassed: false, lines: [`FAILED   ${title}`, ...details.map((line) => `         ${line}`)] };
}

/** Runs each group once, even after another has failed, and ends with a summary. @returns whether all of them passed */
export async function runGroups(
  groups: readonly [string, readonly Command[]][],
  settings: Settings,
): Promise<boolean> {
  mkdirSync(settings.folder, { recursive: true });
  const results = [];
  for (const [name, commands] of groups)
    results.push(
      settings.signal?.aborted
        ? { hasPassed: false, lines: [`not run  ${name}`] }
        : await runGroup(name, commands, settings),
    );
  const summary = `Summary, with PAWL_SEED=${settings.seed}\n${results.flatMap(({ lines }) => lines).join('\n')}\n`;
  writeFileSync(join(settings.folder, 'summary.log'), summary);
  settings.print(`\n${summary}`);
  return results.every(({ hasPassed }) => hasPassed);
}
