import { DatabaseSync } from 'node:sqlite';
import { expect, it, vi } from 'vitest';
import { once, sqliteOnceStore } from '../../src/once/index.ts';
import { newPath } from '../engines/sqlite/sqlite-fixture.ts';

const REFUSE = { onCrash: 'refuse' } as const;

it("compiles no statement for once's table again", async () => {
  using db = new DatabaseSync(newPath());
  const store = sqliteOnceStore(db);
  const callTwice = async (key) => {
    for (const _ of [1, 2]) await once(store, key, () => 'paid', REFUSE);
  };
  await callTwice('first');
  const prepare = vi.spyOn(db, 'prepare');
  await callTwice('second');
  expect(prepare.mock.calls.filter(([text]) => text.includes('pawl_once'))).toEqual([]);
});

it('O3: replays a result after the application has closed its database and opened it again', async () => {
  using db = new DatabaseSync(newPath());
  const store = sqliteOnceStore(db);
  for (const _ of [1, 2]) await once(store, 'order', () => 'paid', REFUSE);
  db.close();
  db.open();
  expect(await once(store, 'order', expect.unreachable, REFUSE)).toBe('paid');
  expect(await once(store, 'other', () => 'sent', REFUSE)).toBe('sent');
});
