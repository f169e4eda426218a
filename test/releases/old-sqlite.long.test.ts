import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, rmSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { newPath } from '../engines/sqlite/sqlite-fixture.ts';
import { SEED } from '../support/seed.ts';
import { LIVE_TTL_MS } from './dumps/dump.ts';
import { dump } from './dumps/sqlite.ts';
import { restore } from './saved.ts';

const KILLS = 50;
const LOCKS = 3000;
const ENGINE = new URL('../../src/engines/sqlite/index.ts', import.meta.url);

it('U2, S1, S9: an upgrade of an SQLite store that is killed at a random moment loses nothing', async () => {
  const [original, path] = [newPath(), newPath()];
  const { tokens } = await restore('everything', '4c317ed', { kind: 'sqlite', address: original });
  // The copies of a held lock make the upgrade take long enough to interrupt it.
  const live = using(original, (db) => {
    db.exec(`WITH RECURSIVE copy (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM copy WHERE n < ${LOCKS})
      INSERT INTO entry SELECT CAST('lock/copy-' || n AS BLOB), value, version FROM copy, entry WHERE key = CAST('lock/exported' AS BLOB)`);
    return db
      .prepare(`SELECT id FROM session WHERE ttl_ms >= ${LIVE_TTL_MS} AND expires_ms NOT NULL`)
      .all()
      .map(({ id }) => id);
  });
  const before = dump(original);
  const startAnew = () => {
    for (const end of ['-wal', '-shm']) rmSync(path + end, { force: true });
    copyFileSync(original, path);
  };

  startAnew();
  let spanMs = await upgradeInChild(path, undefined);
  const after = await contentOf(path, live);
  const copies = after.entries.filter(({ key }) => key.startsWith('lock/copy-'));
  expect(copies.map(({ value }) => JSON.parse(value).holders[0].token)).toEqual(
    Array(LOCKS).fill(tokens.exported),
  );
  expect(after.alive).toEqual(new Set(live));

  let inside = 0;
  for (const percent of await fc.sample(fc.noBias(fc.nat(100)), { seed: SEED, numRuns: 10 * KILLS })) {
    if (inside === KILLS) break;
    startAnew();
    await upgradeInChild(path, (spanMs * percent) / 100);
    // The child had begun to write. So if the format is the old one, the kill came before its commit.
    if (using(path, (db) => db.prepare('PRAGMA user_version').get().user_version) === 1) {
      inside += 1;
      expect(dump(path)).toBe(before);
    } else spanMs *= 0.95;
    expect(await contentOf(path, live)).toEqual(after);
  }
  expect(inside).toBe(KILLS);
}, 600_000);

/** Opens the store. @returns its locks, and which of `sessions` are alive. */
async function contentOf(path: string, sessions: string[]) {
  const engine = await sqliteEngine({ path });
  const content = { entries: await engine.list('lock/', 2 * LOCKS), alive: await engine.keepAlive(sessions) };
  await engine.close();
  return content;
}

/**
 * Lets another process open the store. It is killed `killAfterMs` after it has locked the file for its upgrade.
 *
 * @returns how long the process ran after that lock, in ms
 */
async function upgradeInChild(path, killAfterMs) {
  const program = `await (await import('${ENGINE}')).sqliteEngine({ path: process.argv[1] })`;
  const child = spawn(process.execPath, ['--no-warnings', '--input-type=module', '-e', program, path], {
    stdio: 'inherit',
  });
  const exited = once(child, 'exit');
  const watcher = new DatabaseSync(path);
  while (child.exitCode === null && !isLocked(watcher)) await sleep(1);
  watcher.close();
  const fromMs = performance.now();
  if (killAfterMs !== undefined) await sleep(killAfterMs).then(() => child.kill('SIGKILL'));
  await exited;
  return performance.now() - fromMs;
}

/** Whether another connection is in a write transaction. Other reasons for "busy" have extended codes, or fail the read. */
function isLocked(db) {
  let canRead = false;
  try {
    db.exec('SELECT 1 FROM meta');
    canRead = true;
    db.exec('BEGIN IMMEDIATE; ROLLBACK');
    return false;
  } catch (error) {
    return canRead && error.errcode === 5;
  }
}

function using(path, act) {
  const db = new DatabaseSync(path);
  try {
    return act(db);
  } finally {
    db.close();
  }
}
