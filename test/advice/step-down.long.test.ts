import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Bench } from '../cli/cli.ts';
import { Replica } from '../examples/application.ts';
import { assemble, CHECKOUT } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { saveProgram } from '../support/servers/server-tools.ts';
import { closing, quote, succeeds } from './database-setup.ts';
import { databaseFor } from './guide-sample.ts';

const page = 'docs/tasks/leader.md';
const bench = new Bench();

/** The page's sample, which makes the page's call on SIGUSR2. */
function candidateProgram(): string {
  const [, call] = /`(pawl\.requestFinish\(.+?\))`/.exec(CHECKOUT.read(page));
  const frame = `process.on('SIGUSR2', () => ${call});
    const publishNextBatch = async (lease) => console.log('step', String(lease.token));
    // sample: pawl.lead('outbox'
  `;
  return assemble(frame, page);
}

/** The tokens of the terms in which a candidate has worked. */
const termsOf = ({ output }: Replica) => new Set(output.match(/^step \d+$/gm));

async function start() {
  const { url, newClient } = await databaseFor(page);
  // The folder is inside the project, so that the program finds the packages.
  const folder = await mkdtemp(join(import.meta.dirname, '../.snippets-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  saveProgram(join(folder, 'main.js'), candidateProgram());
  const env = { DATABASE_URL: url, NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE };
  const command = `exec "${process.execPath}" --conditions=pawl-source main.js`;
  const watcher = newClient();
  return {
    url,
    newCandidate: () => closing(new Replica(command, folder, env), 'kill'),
    standbys: async () => (await watcher.inspect('outbox')).waiters.length,
  };
}

const WAYS = {
  'the call': (leader: Replica) => process.kill(leader.pid, 'SIGUSR2'),
  'the command': (_: Replica, url: string) =>
    succeeds(bench, ...quote('tasks/leader', /`pawl (request-finish .+?)`/).split(' '), '--db', url),
};

describe.skipIf(!havePostgres())('a leader that steps down', () => {
  it.each(Object.keys(WAYS))(
    'leads again after %s if it is alone, and otherwise stands by for its successor (docs/tasks/leader.md)',
    async (way) => {
      const { url, newCandidate, standbys } = await start();
      const first = newCandidate();
      await first.says('step');
      await WAYS[way](first, url);
      await first.until(() => termsOf(first).size === 2, 'a second term');

      const second = newCandidate();
      await expect.poll(standbys).toBe(1);
      await WAYS[way](first, url);
      await second.says('step');
      await expect.poll(standbys).toBe(1);
      expect([first.exit, termsOf(first).size]).toEqual([undefined, 2]);

      await second.kill('SIGTERM');
      await first.until(() => termsOf(first).size === 3, 'a third term');
    },
  );
});
