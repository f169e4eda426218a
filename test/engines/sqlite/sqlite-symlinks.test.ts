import { mkdirSync, realpathSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { client } from '../../server/setup.ts';
import { newDirectory, open } from './sqlite-fixture.ts';

const LONG = { ttlMs: 60_000 };

/** A deployment in which `current` points to the first release, and that release links to a shared file or directory. */
async function deploy(linked: 'file' | 'directory') {
  const root = realpathSync(newDirectory());
  const at = (path: string) => join(root, path);
  const link = (path: string, target: string) => {
    symlinkSync(at(target), at('next'));
    renameSync(at('next'), at(path));
  };
  const remove = (...paths: string[]) => paths.map((path) => rmSync(at(path), { recursive: true }));
  for (const path of ['shared', 'first', 'second/var']) mkdirSync(at(path), { recursive: true });
  await (await open(at('shared/locks.db'))).close();
  if (linked === 'file') {
    mkdirSync(at('first/var'));
    link('first/var/locks.db', 'shared/locks.db');
  } else link('first/var', 'shared');
  link('current', 'first');
  return { at, link, remove };
}

describe('an SQLite file behind a symlink', () => {
  it.each([
    ['file', 'first', 'first'],
    ['directory', 'first', 'first'],
    ['file', 'current', 'first'],
    ['directory', 'current', 'current'],
    // Deleting a large release takes a while, and removes the symlink before its directory.
    ['file', 'first', 'first/var/locks.db'],
  ])(
    'S2: keeps its locks if the %s is linked, opened through %s, and %s is deleted',
    async (linked, through, deleted) => {
      const { at, remove } = await deploy(linked);
      const [old, other] = [await client(at(`${through}/var/locks.db`)), await client(at('shared/locks.db'))];
      const lease = await old.acquire('x', LONG);
      remove(deleted);
      await old.acquire('y', LONG);
      expect([await other.tryAcquire('x'), await other.tryAcquire('y')]).toEqual([null, null]);
      await lease.release();
      expect(await other.tryAcquire('x')).not.toBeNull();
    },
  );

  const FILES = ['shared/locks.db', 'shared/locks.db-wal', 'shared/locks.db-shm'];

  it.each([
    ['the file is deleted', ({ remove }) => remove(...FILES)],
    [
      'the symlink points to a file that is still missing',
      ({ link }) => link('first/var/locks.db', 'shared/new.db'),
    ],
    ['the new release has a directory of its own', ({ link }) => link('current', 'second')],
    [
      'another file takes the place of the symlink',
      ({ at, remove }) => remove('first/var/locks.db') && open(at('first/var/locks.db')),
    ],
  ])('S2: is given up if %s', async (_, change) => {
    const deployment = await deploy('file');
    const path = deployment.at('current/var/locks.db');
    const old = await client(path);
    const lease = await old.acquire('x', LONG);
    await change(deployment);
    await expect(lease.release()).rejects.toMatchObject({ code: 'PAWL_LEASE_LOST' });
    await old.acquire('y', LONG);
    expect(await (await client(path)).tryAcquire('y')).toBeNull();
  });

  it('S2: is no longer used if it is replaced after the symlink was deleted', async () => {
    const { at, remove } = await deploy('directory');
    const engine = await open(at('first/var/locks.db'));
    remove('first');
    expect(await engine.list('', 1)).toEqual([]);
    remove(...FILES);
    await open(at('shared/locks.db'));
    await expect(engine.list('', 1)).rejects.toMatchObject({ code: 'PAWL_STORE_UNUSABLE' });
  });
});
