import { execFile, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../support/servers/server-tools.ts';

const readme = readFileSync(new URL('../../README.md', import.meta.url), 'utf8');

/** A new user, who follows the README in an empty project. */
export class Newcomer {
  readonly project: string;
  readonly #options;

  constructor(project: string) {
    this.project = project;
    // The user has nothing of this repository on the PATH, and none of the settings that `npm run` passes on.
    const others = process.env.PATH.split(delimiter).filter((folder) => !folder.includes('node_modules'));
    const variables = Object.entries(process.env).filter(
      ([name]) => !/^npm_(package|lifecycle|config_local)/.test(name),
    );
    const env = {
      ...Object.fromEntries(variables),
      PATH: [dirname(process.execPath), ...others].join(delimiter),
    };
    this.#options = { cwd: project, env };
  }

  /** Runs a line of the shell. @returns its output */
  run(line: string): Promise<string> {
    return new Promise((resolve, reject) => {
      execFile('sh', ['-c', line], this.#options, (error, output) =>
        error === null ? resolve(output) : reject(new Error(`${error.message}\n${output}`)),
      );
    });
  }

  /** Runs the README's `npm install`, but takes Pawl from `source`, even if the README installs it from npm. */
  async install(source: string): Promise<void> {
    const [, flags, documented, drivers] = /^npm install ((?:--\S+ )*)(\S*pawl\S*)(.*)$/m.exec(readme);
    // npm 12 rejects a git URL without this flag, which the README only has if it installs from git too.
    const allowGit = source.startsWith('git+') && !documented.startsWith('git+') ? '--allow-git=root ' : '';
    await this.run(`npm install --prefer-offline ${allowGit}${flags}${source}${drivers}`);
  }

  /** Saves the README's programs, and runs them. @returns what each printed */
  async runReadme(postgresPort: number): Promise<string[]> {
    for (const [, name, program] of readme.matchAll(/`(\w+\.mjs)`:\n\n```js\n(.*?)^```/gms))
      writeFileSync(join(this.project, name), program);
    const address = `postgres://postgres@127.0.0.1:${postgresPort}/postgres`;
    const said = [];
    for (const [line] of readme.matchAll(/^(?:DATABASE_URL=\S+ )?node \w+\.mjs$/gm))
      said.push(await this.run(line.replace('postgres://localhost/app', address)));
    return said;
  }

  /** Starts `npx pawl serve`, and takes a lock by HTTP. @returns the server's answer */
  async lockByHttp(): Promise<unknown> {
    const port = await freePort();
    const args = ['pawl', 'serve', '--db', 'served.db', '--port', `${port}`];
    const server = spawn('npx', args, { ...this.#options, stdio: 'ignore', detached: true });
    const post = async (path, body) => {
      const request = {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      };
      return (await fetch(`http://127.0.0.1:${port}/v1/${path}`, request)).json();
    };
    try {
      while (
        server.exitCode === null &&
        !(await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => {}))?.ok
      )
        await sleep(200);
      const { session } = await post('sessions', { ttlMs: 10_000 });
      return await post('locks/a/acquire', { session, request: 'first' });
    } finally {
      if (server.exitCode === null) process.kill(-server.pid, 'SIGKILL');
    }
  }
}
