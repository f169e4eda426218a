import { existsSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import { connect } from '../../src/index.ts';
import { PREVIOUS } from '../releases/release.ts';
import { client, running } from '../server/setup.ts';
import { Bench } from './cli.ts';

const bench = new Bench();
const AHEAD = 8_000_000_000_000_000n;

describe('pawl move', () => {
  const move = (from = bench.db, to = bench.path('new.db')) =>
    bench.run('move', '--from', from, '--to', to, '--json');

  it('S2: fails and creates nothing while a lock in the old store is held', async () => {
    await using pawl = await connect(bench.db);
    await pawl.acquire('leader');
    expect(await move()).toMatchObject({
      code: 75,
      stderr: expect.stringMatching(/leader.*Stop all programs/),
    });
    expect(existsSync(bench.path('new.db'))).toBe(false);
  });

  it("rejects a source that doesn't exist or is the same as the target", async () => {
    expect(await move()).toMatchObject({
      code: 69,
      // Running pawl migrate would create an empty store, whose move succeeds.
      stderr: expect.stringMatching(/^(?!.*migrate).*not stored any locks there.*schema/s),
    });
    expect(existsSync(bench.db)).toBe(false);
    expect((await move(bench.db, bench.db)).code).toBe(64);
  });

  it("J1: can be repeated, and keeps the target's later ticks and current holders", async () => {
    await using old = await connect(bench.db);
    await using next = await connect(bench.path('new.db'));
    const names = Array.from({ length: 25 }, (_, i) => `job ${i}`);
    await Promise.all(names.map((name) => old.oncePer(name, { exactly: 5 }, () => {})));
    await next.oncePer('job 0', { exactly: 7 }, () => {});
    const held = await next.acquire('job 1');
    expect(JSON.parse((await move()).stdout)).toMatchObject({ jobs: 25, copied: 24 });
    expect(JSON.parse((await move()).stdout)).toMatchObject({ jobs: 25, copied: 0 });
    expect(await next.inspect('job 0')).toMatchObject({ doneTickMs: 7 });
    expect(await next.inspect('job 1')).toMatchObject({ doneTickMs: 5, holders: [{ token: held.token }] });
    await held.release();
  });

  it('J1: replaces an earlier tick that the target has for the same job', async () => {
    await using old = await connect(bench.db);
    await using next = await connect(bench.path('new.db'));
    await next.oncePer('job', { exactly: 3 }, () => {});
    await old.oncePer('job', { exactly: 5 }, () => {});
    await move();
    expect(await next.oncePer('job', { exactly: 5 }, () => {})).toMatchObject({ ran: false });
  });

  it('J1, U3: moves an interval job that the previous release writes and then reads', async () => {
    const runs = async (store: string) => {
      await using pawl = await (await PREVIOUS.load('pawl')).connect(store);
      return (await pawl.oncePer('hourly', { everyMs: 3_600_000 }, () => {})).ran;
    };
    expect(await runs(bench.db)).toBe(true);
    expect((await move()).code).toBe(0);
    expect(await runs(bench.path('new.db'))).toBe(false);
  });
});

describe('pawl token-floor --from', () => {
  it('raises tokens above the floor left by pawl fence clean, and warns about another fence that is still ahead', async () => {
    using data = new DatabaseSync(bench.path('data.db'));
    using other = new DatabaseSync(':memory:');
    sqliteFence(data).raise('x', AHEAD);
    sqliteFence(data).forget(AHEAD + 1n);
    sqliteFence(other).raise('y', AHEAD + 10n ** 9n);
    await using pawl = await connect(bench.db);
    await expect(pawl.transaction('x', data, () => {})).rejects.toThrow('behind');
    await expect(pawl.transaction('y', other, () => {})).rejects.toThrow('behind');
    expect(await bench.run('token-floor', '--from', bench.path('data.db'))).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(bench.db),
      stderr: expect.stringMatching(/"y", because it has seen the even higher token/),
    });
    await pawl.transaction('x', data, () => {});
  });
});

it('S7: pawl fence clean names the held lock that blocks the cleanup, and keeps the newer tokens (docs/operations.md)', async () => {
  using data = new DatabaseSync(bench.path('data.db'), { timeout: 5000 });
  await using pawl = await connect(bench.db);
  const leader = await pawl.acquire('leader');
  const late = await pawl.withLock('order', ({ token }) => token);
  await pawl.transaction('order', data, () => {});
  const clean = async () => (await bench.run('fence', 'clean', '--db', bench.path('data.db'))).stdout;
  expect(await clean()).toMatch(/old tokens of 0 resources.*\nThe lock "leader" holds back.*restart it/);
  expect(() => sqliteFence(data).raise('order', late)).toThrow('refused token');
  await leader.release();
  expect(await clean()).toMatch(/^Deleted the old tokens of 1 resource\.[^\n]*\n$/);
});

describe('read-only commands', () => {
  it('show a holder that has stopped renewing, and later its expired lease', async () => {
    const { url } = (await running()).server;
    const pawl = await client(url);
    await pawl.oncePer('idle job', { exactly: 1 }, () => {});
    await (await pawl.acquire('x', { ttlMs: 8000 })).export();
    const shown = async (...args: string[]) => (await bench.run(...args, '--server', url)).stdout;
    expect(await shown('inspect', 'x')).not.toContain('renewed');
    await expect.poll(() => shown('inspect', 'x')).toContain('not renewed in time');
    expect(await shown('top', '--once')).toMatch(/^pawl top: 1 lock in use[\s\S]*not renewed in time/);
    await expect
      .poll(() => shown('inspect', 'x'))
      .toMatch(/free\n {2}lost: token \d+ of .* expired, which was noticed at/);
  });
});

describe('pawl migrate --sql', () => {
  it('prints a script that makes a SQLite store, and creates no file itself', async () => {
    const { stdout } = await bench.run('migrate', '--sql');
    expect(existsSync(bench.db)).toBe(false);
    using db = new DatabaseSync(bench.db);
    db.exec(stdout);
    expect(await bench.run('ls')).toMatchObject({ code: 0, stderr: '' });
    expect((await bench.run('run', 'x', '--', 'true')).code).toBe(0);
  });

  it("rejects a store that isn't a SQL database", async () => {
    const result = await bench.run('migrate', '--sql', '--db', 'redis://');
    expect(result).toMatchObject({ code: 64, stdout: '', stderr: expect.stringContaining('without it') });
  });
});
