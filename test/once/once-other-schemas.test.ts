/** An application with `search_path = shop` moves to `onceStore` without a `table`, while another service uses `public.pawl_once`. */

import { randomBytes } from 'node:crypto';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { once, onceStore, postgresOnceStore } from '../../src/once/index.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';

const REFUSE = { onCrash: 'refuse' } as const;
const pay = (store, key: string, result: string, options = {}) =>
  once(store, key, () => result, { ...REFUSE, ...options }).catch(({ code }) => code);

async function twoServices() {
  const database = new PostgresDatabase();
  await database.create();
  const pool = new pg.Pool({ connectionString: database.url, options: '-c search_path=shop' });
  onTestFinished(() => pool.end());
  await pool.query('CREATE SCHEMA shop');
  const open = (options = {}, url = database.url) => {
    const store = onceStore(url, options);
    onTestFinished(() => store.close());
    return store;
  };
  await pay(open(), 'mail-1', 'other');
  const old = postgresOnceStore(pool);
  await pay(old, 'charge-1', 'old');
  return { url: database.url, pool, old, open };
}

describe.skipIf(!havePostgres())('onceStore next to a table of the same name in another schema', () => {
  it('O10: refuses the keys that have a record there, until it is told its table (docs/reference/once.md)', async () => {
    const { old, open } = await twoServices();
    const moved = open();
    await expect(once(moved, 'charge-1', () => 'again', REFUSE)).rejects.toThrow(
      'has a record in shop.pawl_once',
    );
    // An instance of the old version is still running.
    await old.begin("charge-2 ?'", 'one', { runMs: 60_000, takeOver: false });
    expect(await pay(moved, "charge-2 ?'", 'again', { onCrash: 'repeat' })).toBe('PAWL_FENCE_USAGE');
    expect(await moved.list()).toEqual([]);
    expect(await pay(open({ table: 'shop.pawl_once' }), 'charge-1', 'again')).toBe('old');
    expect(await pay(open({ table: 'public.pawl_once' }), 'charge-1', 'other')).toBe('other');
  });

  it('O10: lets the owner of public keep paying and replaying, even when the other table is dropped', async () => {
    const { pool, old, open } = await twoServices();
    await pay(old, 'mail-1', 'old');
    await pay(old, 'alert', 'old', { keepMs: 1 });
    const owner = open();
    for (const key of ['mail-1', 'mail-2', 'alert']) expect(await pay(owner, key, 'other')).toBe('other');
    await expect(once(owner, 'a\0b', () => 1, REFUSE)).rejects.toThrow('NUL');
    await pool.query('DROP SCHEMA shop CASCADE');
    expect(await pay(owner, 'charge-1', 'other')).toBe('other');
  });

  it('O10: lets the owner of public keep paying while the other table is locked', async () => {
    const { pool, open } = await twoServices();
    const [owner, migration] = [open(), await pool.connect()];
    await pay(owner, 'mail-2', 'other');
    await migration.query('BEGIN; LOCK TABLE shop.pawl_once');
    try {
      for (const key of ['mail-1', 'mail-3']) expect(await pay(owner, key, 'other')).toBe('other');
    } finally {
      migration.release(true);
    }
  });

  it("O10: ignores a table in which its user can't have had records", async () => {
    const { url, pool, open } = await twoServices();
    const user = `owner_${randomBytes(6).toString('hex')}`;
    await pool.query(`CREATE ROLE ${user} LOGIN; GRANT ALL ON public.pawl_once TO ${user};
      GRANT USAGE ON SCHEMA shop TO ${user}; GRANT SELECT ON shop.pawl_once TO ${user};
      CREATE SCHEMA notes; CREATE TABLE notes.pawl_once (note text); GRANT ALL ON SCHEMA notes TO ${user}; GRANT ALL ON notes.pawl_once TO ${user}`);
    expect(
      await pay(open({}, Object.assign(new URL(url), { username: user }).href), 'charge-1', 'other'),
    ).toBe('other');
  });

  it('O10: lets a tenant whose URL chooses its schema use the keys of the others', async () => {
    const { url, open } = await twoServices();
    const tenant = open({}, `${url}${url.includes('?') ? '&' : '?'}options=-c%20search_path%3Dshop`);
    expect(await pay(tenant, 'mail-1', 'tenant')).toBe('tenant');
  });
});
