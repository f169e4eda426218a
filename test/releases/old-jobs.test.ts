import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { client, running, until } from '../server/setup.ts';
import { haveProgram } from '../support/servers/server-tools.ts';
import { clientOf } from './old-clients.ts';
import { ROOT, release } from './release.ts';
import { kindsOf, openWith, TODAY } from './stores.ts';
import { haveStore, KINDS, startStore } from './test-stores.ts';

const HOUR = 3_600_000;
const EVERY = { everyMs: HOUR };
const never = () => expect.unreachable();

async function bothReleases() {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-jobs-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const options = { path: join(folder, 'locks.db') };
  const { pawl: old, engine: oldEngine } = await clientOf(release('0.1.0', 'e9f8702'), 'sqlite', options);
  const { pawl } = await clientOf('today', 'sqlite', options);
  const waiting = () => until(async () => (await pawl.inspect('job')).waiting === 1);
  return { old, oldEngine, pawl, waiting };
}

describe.each([false, true])(
  'U3: everyMs alongside the explicit ticks of 0.1.0 (e9f8702), with takeOver: %s',
  (takeOver) => {
    it.each([-600_000, 600_000])(
      'runs a tick once, whichever release is first, when the old tick is %i ms off the clock',
      async (offsetMs) => {
        const { old, pawl } = await bothReleases();
        const tick = Date.now() + offsetMs;
        expect(await old.oncePer('a', tick, () => {}, { takeOver })).toMatchObject({ ran: true });
        expect(await pawl.oncePer('a', EVERY, never, { takeOver })).toEqual({ ran: false, because: 'done' });
        expect(await pawl.oncePer('b', EVERY, () => {}, { takeOver })).toMatchObject({ ran: true });
        expect(await old.oncePer('b', tick, never, { takeOver })).toMatchObject({ ran: false });
        expect(await old.oncePer('b', tick + HOUR, () => {}, { takeOver })).toMatchObject({ ran: true });
        expect(await pawl.inspect('b')).toMatchObject({
          doneTickMs: tick + HOUR,
          job: { lastRun: { outcome: 'succeeded' } },
        });
      },
    );

    it('an old node does not hand the lock to a waiter whose tick it has just done', async () => {
      const { old, pawl, waiting } = await bothReleases();
      const lease = await old.acquire('job');
      const first = old.oncePer('job', Date.now() - 1000, () => {}, { takeOver, waitMs: 60_000 });
      await waiting();
      const second = pawl.oncePer('job', EVERY, never, { takeOver, waitMs: 60_000 });
      await until(async () => (await pawl.inspect('job')).waiting === 2);
      await lease.release();
      expect(await Promise.all([first, second])).toMatchObject([{ ran: true }, { because: 'done' }]);
    });

    it('records a run that follows an old holder, and does not report a run of the old release as lost', async () => {
      const { old, pawl, waiting } = await bothReleases();
      const settings = { takeOver, waitMs: 60_000 };
      const lease = await old.acquire('job');
      let next: Promise<unknown>;
      const work = () => {
        next = old.oncePer('job', Date.now() + HOUR, () => {}, settings);
        return waiting();
      };
      const first = pawl.oncePer('job', EVERY, work, settings);
      await waiting();
      await lease.release();
      expect([await first, await next]).toMatchObject([{ ran: true }, { ran: true }]);
      expect((await pawl.inspect('job')).job).toMatchObject({
        running: null,
        lastRun: { outcome: 'succeeded' },
      });
    });
  },
);

for (const kind of kindsOf(release('0.1.0', 'e9f8702'), KINDS)) {
  it.skipIf(!haveStore(kind))(
    `U3: in ${kind}, the record of a failed run survives writes by 0.1.0 (e9f8702)`,
    async () => {
      await using store = await startStore(kind);
      const [old, today] = [
        await openWith(release('0.1.0', 'e9f8702').name, store),
        await openWith(TODAY, store),
      ];
      try {
        await expect(today.pawl.oncePer('a/ü', EVERY, () => Promise.reject('no \0 disk'))).rejects.toBe(
          'no \0 disk',
        );
        await old.pawl.withLock('a/ü', () => {});
        expect(await old.pawl.oncePer('a/ü', Date.now(), never)).toMatchObject({ ran: false });
        expect(await Array.fromAsync(today.pawl.jobs('a/'))).toMatchObject([
          { name: 'a/ü', lastRun: { outcome: 'failed', error: 'no \0 disk' } },
        ]);
        expect(await today.pawl.oncePer('a/ü', EVERY, never)).toEqual({ ran: false, because: 'done' });
        await today.pawl.resetJob('a/ü');
        expect(await Array.fromAsync(today.pawl.jobs())).toEqual([]);
      } finally {
        await Promise.all([old.close(), today.close()]);
      }
    },
  );
}

async function oldServer() {
  const { oldEngine } = await bothReleases();
  const server = await (await release('0.1.0', 'e9f8702').load('pawl/server')).serve({
    engine: oldEngine,
    port: 0,
  });
  onTestFinished(() => server.close());
  return server;
}

it.skipIf(!haveProgram('python3'))(
  'U3: with a server of 0.1.0 (e9f8702), the Python client runs ticks, but passing every= asks for an upgrade',
  async () => {
    const program = `import pawl
with pawl.Client().acquire("job", tick=1, overdue_after=60): print("ran")
try: pawl.Client().acquire("job", every=60)
except pawl.InvalidArgumentError as error: print(error)`;
    const env = { ...process.env, PAWL_SERVER: (await oldServer()).url, PYTHONDONTWRITEBYTECODE: '1' };
    const { stdout } = await promisify(execFile)('python3', ['-c', program], {
      cwd: join(ROOT, 'clients/python'),
      env,
    });
    expect(stdout).toMatch(/^ran\nevery .* server is upgraded/);
  },
);

it('U3: with a server of 0.1.0 (e9f8702), ticks run, but everyMs and jobs() ask for an upgrade', async () => {
  const pawl = await client((await oldServer()).url);
  await expect(pawl.oncePer('job', EVERY, never)).rejects.toThrow(/^everyMs .* Upgrade the server/);
  await expect(Array.fromAsync(pawl.jobs())).rejects.toThrow(/too old to list jobs. Upgrade the server/);
  for (const ran of [true, false])
    expect(await pawl.oncePer('job', 1, () => {}, { takeOver: true })).toMatchObject({ ran });
});

it('U1: a failed run by a client of 0.1.0 (e9f8702) is listed as failed with takeOver, and otherwise as unknown', async () => {
  const { server } = await running();
  const [old, pawl] = [
    await (await release('0.1.0', 'e9f8702').load('pawl')).connect(server.url),
    await client(server.url),
  ];
  onTestFinished(() => old.close());
  await expect(old.oncePer('a', 1, never)).rejects.toThrow();
  await old.oncePer('b', 1, () => {}, { takeOver: true });
  await expect(old.oncePer('c', 1, never, { takeOver: true })).rejects.toThrow();
  const jobs = await Array.fromAsync(pawl.jobs());
  expect(jobs.map(({ lastRun }) => lastRun.outcome)).toEqual(['unknown', 'succeeded', 'failed']);
  expect(await old.inspect('a')).toMatchObject({ doneTickMs: 1 });
});
