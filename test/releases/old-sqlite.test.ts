import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { newPath } from '../engines/sqlite/sqlite-fixture.ts';
import { clientOn } from './client-on.ts';
import { dump } from './dumps/sqlite.ts';
import { restore } from './saved.ts';

async function fileWith(recipe: string, layout) {
  const path = newPath();
  const { tokens } = await restore(recipe, layout, { kind: 'sqlite', address: path });
  const run = (sql: string) => {
    using db = new DatabaseSync(path);
    return db.prepare(sql).all();
  };
  return { path, run, token: BigInt(tokens.held), open: () => clientOn(sqliteEngine({ path })) };
}

describe('an SQLite store of 4c317ed', () => {
  it.each([
    ['as it was', 'everything'],
    ['after e9f8702 has failed to open it', 'half-upgraded'],
  ])(
    'U2, S1, S2, S3: opens with its holders, waiters, ended sessions and last break, %s',
    async (_, recipe) => {
      const { run, token, open } = await fileWith(recipe, '4c317ed');
      run("INSERT INTO session VALUES ('ended', 1000, NULL)");
      const { pawl, engine } = await open();
      expect(await engine.keepAlive(['ended'])).toEqual(new Set());
      expect(await pawl.inspect('held')).toMatchObject({ holders: [{ token }], waiters: [{}] });
      expect(await pawl.tryAcquire('held')).toBeNull();
      expect((await pawl.acquire('new')).token).toBeGreaterThan(token);
      expect((await pawl.inspect('broken')).lastBreak.reason).toBe('it hangs');
    },
  );

  it('U2: stays as it was if the upgrade fails', async () => {
    const { path, run, open } = await fileWith('everything', '4c317ed');
    run(
      "CREATE TRIGGER fails BEFORE UPDATE ON entry WHEN new.key = CAST('lock/held' AS BLOB) BEGIN SELECT RAISE(FAIL, 'no'); END",
    );
    const before = dump(path);
    await expect(open()).rejects.toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
    expect(dump(path)).toBe(before);
  });

  it('U2: opens although one record is corrupt', async () => {
    const { run, open } = await fileWith('everything', '4c317ed');
    run("INSERT INTO entry VALUES (CAST('wait/x/1' AS BLOB), CAST('no JSON' AS BLOB), 1)");
    expect((await (await open()).pawl.inspect('held')).waiting).toBe(1);
  });
});

it('U2: an SQLite store of e9f8702 gets a revision, and a newer revision is accepted and not overwritten', async () => {
  const { run, open } = await fileWith('everything', 'e9f8702');
  await open();
  expect(run('SELECT revision FROM meta')).toEqual([{ revision: 1 }]);
  run('UPDATE meta SET revision = 99');
  await (await open()).pawl.acquire('a');
  expect(run('SELECT revision FROM meta')).toEqual([{ revision: 99 }]);
});
