import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, rmSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { newPath } from '../engines/sqlite/sqlite-fixture.ts';
import { SEED } from '../support/seed.ts';
import { clientOf, LONG } from './old-clients.ts';
import { release } from './release.ts';

const KILLS = 50;
const LOCKS = 3000;
const ENGINE = new URL('../../src/engines/sqlite/index.ts', import.meta.url);

it('S1, S9: an upgrade of an SQLite store that is killed at a random moment loses nothing', async () => {
  const [running, original, path] = [newPath(), newPath(), newPath()];
  const { pawl, engine } = await clientOf(release('0.1.0', '4c317ed'), 'sqlite', { path: running });
  const leases = await Promise.all(Array.from({ length: LOCKS }, (_, i) => pawl.acquire(`lock-${i}`, LONG)));
  const before = JSON.stringify(await contentOf(engine));
  using(running, (db) => db.exec(`VACUUM INTO '${original}'`));
  using(original, (db) => db.exec('PRAGMA journal_mode = WAL'));
  await pawl.close();
  const startAnew = () => {
    for (const end of ['-wal', '-shm']) rmSync(path + end, { force: true });
    copyFileSync(original, path);
  };

  startAnew();
  let spanMs = await upgradeInChild(path, undefined);
  const after = await contentOf(await sqliteEngine({ path }), true);
  const tokens = after.entries
    .filter(([key]) => key.startsWith('lock/'))
    .map(([, value]) => JSON.parse(value).holders[0].token);
  expect(tokens.toSorted()).toEqual(leases.map(({ token }) => String(token)).toSorted());
  expect(after.alive).toEqual(JSON.parse(before).alive);

  let inside = 0;
  for (const percent of fc.sample(fc.noBias(fc.nat(100)), { seed: SEED, numRuns: 10 * KILLS })) {
    if (inside === KILLS) break;
    startAnew();
    await upgradeInChild(path, (spanMs * percent) / 100);
    // The child had begun to write. So if the format is the old one, the kill came before its commit.
    if (using(path, (db) => db.prepare('PRAGMA user_version').get().user_version) === 1) {
      inside += 1;
      const old = await (await release('0.1.0', '4c317ed').load('pawl/engines/sqlite')).sqliteEngine({
        path,
      });
      expect(JSON.stringify(await contentOf(old, true))).toBe(before);
    } else spanMs *= 0.95;
    expect(JSON.stringify(await contentOf(await sqliteEngine({ path }), true))).toBe(JSON.stringify(after));
  }
  expect(inside).toBe(KILLS);
}, 600_000);

/** All entries, and which of their sessions are alive. */
async function contentOf(engine, thenClose = false) {
  const entries = (await engine.list('', 10 * LOCKS)).map(({ key, value, version }) => [
    key,
    value,
    String(version),
  ]);
  const sessions = new Set(
    entries.filter(([key]) => key.startsWith('req/')).map(([key]) => key.split('/')[1]),
  );
  const alive = [...(await engine.keepAlive([...sessions]))];
  if (thenClose) await engine.close();
  return { entries, alive };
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
