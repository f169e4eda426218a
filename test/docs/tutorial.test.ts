import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { Client } from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';

const root = join(import.meta.dirname, '../..');
const page = readFileSync(join(root, 'docs/tutorial.md'), 'utf8');

it.skipIf(!havePostgres())(
  'S7: each command of docs/tutorial.md prints what the page shows',
  async () => {
    const database = new PostgresDatabase();
    await database.create();
    // The folder is inside the project, so that the programs find the packages.
    const cwd = mkdtempSync(join(root, 'test', '.snippets-'));
    onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
    for (const [, name, program] of page.matchAll(/`(\w+\.mjs)`:\n\n```js\n(.*?)^```/gms))
      writeFileSync(join(cwd, name), program);
    const steps = [...page.matchAll(/^```console\n\$ (.*?)\n(.*?)^```/gms)];
    const [, guard] = /^npx (pawl fence .*)$/m.exec(page.replaceAll('\\\n', ''));

    // With job control, a script returns from a stopped command and resumes it with `fg`, as a terminal does.
    const script = ['set -m', ...steps.map(([, command]) => `${command}\necho ---`), `${guard} >&2`].join(
      '\n',
    );
    const PATH = [dirname(process.execPath), join(root, 'node_modules/.bin'), process.env.PATH].join(
      delimiter,
    );
    const env = {
      ...process.env,
      PATH,
      DATABASE_URL: database.url,
      NODE_OPTIONS: '--conditions=pawl-source',
    };
    const { stdout } = await promisify(execFile)('bash', ['-c', script], { cwd, env });

    const linesOf = (text) => text.split('\n').filter((line) => line !== '' && !line.includes('.mjs'));
    expect(stdout).toContain('PAWL_STALE_TOKEN');
    // Two processes that run at the same time can print in either order.
    expect(stdout.split('---\n').map((text) => linesOf(text).sort())).toEqual([
      ...steps.map(([, , shown]) => linesOf(shown).sort()),
      [],
    ]);
    const client = new Client(database.url);
    await client.connect();
    onTestFinished(() => client.end());
    await expect(client.query(`UPDATE orders SET status = 'open'`)).rejects.toThrow('no token');
  },
  300_000,
);
