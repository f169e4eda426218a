import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { newPath } from '../engines/sqlite/sqlite-fixture.ts';
import { clientOf, LONG } from './old-clients.ts';
import { release } from './release.ts';

const HIGH = 2n ** 60n;

function run(path, sql) {
  const db = new DatabaseSync(path);
  try {
    return db.prepare(sql).all();
  } finally {
    db.close();
  }
}

/** A file in which 4c317ed holds a lock, waits for it, has broken another, and has a session that nobody has cleaned up. */
async function fileOf4c317ed() {
  const [running, path] = [newPath(), newPath()];
  const { pawl, engine } = await clientOf(release('0.1.0', '4c317ed'), 'sqlite', { path: running });
  await engine.raiseVersion(HIGH);
  await pawl.breakLock('broken', { token: (await pawl.acquire('broken')).token, reason: 'it hangs' });
  const { token } = await pawl.acquire('held', LONG);
  pawl.acquire('held', LONG).catch(() => {});
  await expect.poll(async () => (await pawl.inspect('held')).waiting).toBe(1);
  run(running, `VACUUM INTO '${path}'`);
  await pawl.close();
  run(path, "INSERT INTO session VALUES ('ended', 1000, NULL)");
  return { path, token };
}

describe('an SQLite store created by 0.1.0 (4c317ed)', () => {
  it.each(['as it was', 'after e9f8702 has failed to open it'])(
    'S1, S2, S3: opens with its holders, waiters and last break, %s',
    async (how) => {
      const { path, token } = await fileOf4c317ed();
      if (how !== 'as it was') {
        await expect(clientOf(release('0.1.0', 'e9f8702'), 'sqlite', { path })).rejects.toThrow(
          /no such column: ended/,
        );
        expect(run(path, 'PRAGMA user_version')).toEqual([{ user_version: 2 }]);
      }
      for (const from of ['today', release('0.1.0', 'e9f8702')]) {
        const { pawl, engine } = await clientOf(from, 'sqlite', { path });
        expect(await engine.keepAlive(['ended'])).toEqual(new Set());
        expect(await pawl.inspect('held')).toMatchObject({ holders: [{ token }], waiters: [{}] });
        expect(await pawl.tryAcquire('held')).toBeNull();
        expect((await pawl.acquire(`of ${from}`)).token).toBeGreaterThan(token);
        expect((await pawl.inspect('broken')).lastBreak.reason).toBe('it hangs');
      }
    },
  );

  it('stays usable for 4c317ed if the upgrade fails', async () => {
    const { path, token } = await fileOf4c317ed();
    run(
      path,
      "CREATE TRIGGER fails BEFORE UPDATE ON entry WHEN new.key = CAST('lock/held' AS BLOB) BEGIN SELECT RAISE(FAIL, 'no'); END",
    );
    await expect(clientOf('today', 'sqlite', { path })).rejects.toMatchObject({
      code: 'PAWL_ENGINE_UNAVAILABLE',
    });
    const { pawl } = await clientOf(release('0.1.0', '4c317ed'), 'sqlite', { path });
    expect(await pawl.inspect('held')).toMatchObject({ holders: [{ token }], waiting: 1 });
    await (await pawl.acquire('other')).release();
    await pawl.close();
  });

  it('opens although one record is corrupt', async () => {
    const { path } = await fileOf4c317ed();
    run(path, "INSERT INTO entry VALUES (CAST('wait/x/1' AS BLOB), CAST('no JSON' AS BLOB), 1)");
    const { pawl } = await clientOf('today', 'sqlite', { path });
    expect((await pawl.inspect('held')).waiting).toBe(1);
  });
});

describe('the revision of an SQLite store', () => {
  it('is added while 0.1.0 (e9f8702) holds a lock', async () => {
    const path = newPath();
    const previous = await clientOf(release('0.1.0', 'e9f8702'), 'sqlite', { path });
    const lease = await previous.pawl.acquire('a');
    const next = (await clientOf('today', 'sqlite', { path })).pawl.acquire('a');
    expect(run(path, 'SELECT revision FROM meta')).toEqual([{ revision: 1 }]);
    await lease.release();
    expect((await next).token).toBeGreaterThan(lease.token);
  });

  it('is accepted and not overwritten if it is newer', async () => {
    const path = newPath();
    await clientOf('today', 'sqlite', { path });
    run(path, 'UPDATE meta SET revision = 99');
    await (await clientOf('today', 'sqlite', { path })).pawl.acquire('a');
    expect(run(path, 'SELECT revision FROM meta')).toEqual([{ revision: 99 }]);
  });
});
