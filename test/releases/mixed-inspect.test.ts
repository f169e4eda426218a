import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { Bench } from '../cli/cli.ts';
import { heldUpSemaphore } from '../server/queues.ts';
import { client, running } from '../server/setup.ts';
import { PREVIOUS } from './release.ts';

const bench = new Bench();

it("U3: pawl inspect lists the waiters of the previous release's server, and says what a search needs", async ({
  onTestFinished,
}) => {
  const engine = await (await PREVIOUS.load('pawl/engines/sqlite')).sqliteEngine({ path: bench.db });
  const server = await (await PREVIOUS.load('pawl/server')).serve({ engine, port: 0, graceMs: 50, log() {} });
  onTestFinished(() => server.close().then(() => engine.close()));
  await heldUpSemaphore(await client(server.url), 'x');
  const { stdout } = await bench.run('inspect', 'x', '--server', server.url);
  expect(stdout).toMatch(/tenant=small \(place 1\)\n.*tenant=large \(place 2\)\n {2}store:/);
  expect(await bench.run('inspect', 'x', '--server', server.url, '--search', 'small')).toMatchObject({
    code: 64,
    stderr: expect.stringContaining('Upgrade the server'),
  });
});

it("U3: the previous release's pawl inspect lists the waiters of this release's server", async () => {
  const { url } = (await running()).server;
  await heldUpSemaphore(await client(url), 'x');
  const { stdout } = await promisify(execFile)(process.execPath, [
    PREVIOUS.bin,
    'inspect',
    'x',
    '--server',
    url,
  ]);
  expect(stdout).toMatch(/waiting: .*tenant=small\n.*tenant=large/);
});
