import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { text as textOf } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { havePackage, works } from '../support/servers/server-tools.ts';

/** Debian installs the drivers for its own Python, which may not be the first on the `PATH`. */
export const PYTHON = '/usr/bin/python3';
export const PYTHON_ENV = {
  ...process.env,
  PYTHONPATH: fileURLToPath(new URL('../../clients/python', import.meta.url)),
  PYTHONDONTWRITEBYTECODE: '1',
};

export function haveDrivers(): boolean {
  const modules = ['psycopg', 'psycopg2', 'pymysql', 'MySQLdb', 'django', 'sqlalchemy'];
  const packages = modules.map((name) => `python3-${name.toLowerCase()}`).join(' ');
  return havePackage(packages, () => works(PYTHON, ['-c', `import ${modules.join(', ')}`]));
}

/** A process that takes locks and runs transactions on command. An error rolls its transaction back. */
export class Holder {
  readonly process: ChildProcess;
  readonly #lines: AsyncIterator<string>;
  /** How the process has ended, and what it has printed to stderr. */
  readonly #ending: Promise<string>;

  /** @param library the name of a Python module, or `node` */
  constructor(library: string, database: string, server: string) {
    const [program, ...args] =
      library === 'node'
        ? [process.execPath, '--no-warnings', fileURLToPath(new URL('node-holder.ts', import.meta.url))]
        : [PYTHON, '-m', 'tests.fence_holder', library];
    this.process = spawn(program, [...args, database, server], {
      env: PYTHON_ENV,
      stdio: 'pipe',
    });
    this.#lines = createInterface(this.process.stdout)[Symbol.asyncIterator]();
    const exit = new Promise((resolve) => this.process.on('exit', (code, signal) => resolve(signal ?? code)));
    this.#ending = textOf(this.process.stderr).then(
      async (stderr) => `The holder for ${library} has ended with ${await exit}. ${stderr}`,
    );
    onTestFinished(() => void this.process.kill('SIGKILL'));
  }

  async run(command: string, args: object = {}): Promise<unknown> {
    this.process.stdin.write(`${JSON.stringify([command, args])}\n`);
    const line = await this.#lines.next();
    if (line.done) throw new Error(await this.#ending);
    const { value, error } = JSON.parse(line.value);
    if (error !== undefined) throw Object.assign(new Error(), error);
    return value;
  }

  /** Runs one statement in a transaction. @param fence the arguments of `lease.fence`, or `null` not to call it */
  async transaction(text: string, fence: object | null = {}): Promise<unknown> {
    await this.run('begin');
    if (fence !== null) await this.run('fence', fence);
    const value = await this.run('sql', { text });
    await this.run('commit');
    return value;
  }
}
