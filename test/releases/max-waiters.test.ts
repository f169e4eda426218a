import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createPawl } from '../../src/index.ts';
import { client, running, until } from '../server/setup.ts';
import { haveProgram } from '../support/servers/server-tools.ts';
import { ROOT, release, releasesFrom } from './release.ts';

/** The releases that speak protocol 2, up to 0.6.0. */
const WITHOUT_OPTION = releasesFrom(release('0.1.0', 'e9f8702'), release('0.6.0'));
const ADVICE = /max_?waiters.* Upgrade the server/i;

async function oldServer(release): Promise<string> {
  const engine = (await release.load('pawl/engines/memory')).memoryEngine();
  const server = await (await release.load('pawl/server')).serve({
    engine,
    port: 0,
    graceMs: 50,
    log: () => {},
  });
  onTestFinished(() => server.close());
  return server.url;
}

describe.each(WITHOUT_OPTION)('U3: maxWaiters next to the release %s', (release) => {
  it('asks for an upgrade of the server, and leaves other calls working', async () => {
    const pawl = createPawl(await oldServer(release));
    onTestFinished(() => pawl.close());
    await expect(pawl.acquire('x', { maxWaiters: 5 })).rejects.toThrow(ADVICE);
    expect(await pawl.withLock('x', { waitMs: 0, maxWaiters: undefined }, () => 'ran')).toBe('ran');
  });

  it.skipIf(!haveProgram('python3'))('does the same in Python', async () => {
    const program = [
      'import pawl',
      'try: pawl.Client().acquire("x", max_waiters=5)',
      'except pawl.InvalidArgumentError as error: print(error)',
      'pawl.Client().acquire("x", wait=0).release()',
    ].join('\n');
    const env = { ...process.env, PAWL_SERVER: await oldServer(release), PYTHONDONTWRITEBYTECODE: '1' };
    const { stdout } = await promisify(execFile)('python3', ['-c', program], {
      cwd: join(ROOT, 'clients/python'),
      env,
    });
    expect(stdout).toMatch(ADVICE);
  });

  it("counts an old client's waiter", async () => {
    const { url } = (await running()).server;
    const [old, pawl] = [await (await release.load('pawl')).connect(url), await client(url)];
    onTestFinished(() => old.close());
    const lease = await pawl.acquire('x');
    const waiting = old.withLock('x', {}, () => 'ran');
    await until(async () => (await pawl.inspect('x')).waiting === 1);
    await expect(pawl.acquire('x', { maxWaiters: 1 })).rejects.toMatchObject({ code: 'PAWL_QUEUE_FULL' });
    await lease.release();
    expect(await waiting).toBe('ran');
  });
});

it('U3: maxWaiters asks for an upgrade after the client has moved to a server of 0.6.0', async () => {
  const { server } = await running();
  const pawl = await client([server.url, await oldServer(WITHOUT_OPTION.at(-1))]);
  const call = () => pawl.withLock('x', { maxWaiters: 5 }, () => 'ran').catch(({ message }) => message);
  expect(await call()).toBe('ran');
  await server.close();
  await expect.poll(call).toMatch(ADVICE);
});
