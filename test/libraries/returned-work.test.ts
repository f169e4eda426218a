import Database from 'better-sqlite3';
import { expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { closing } from '../advice/database-setup.ts';

it('H5: rolls back a transaction that returns an open iterator of better-sqlite3', async () => {
  const db = closing(new Database(':memory:')).exec('CREATE TABLE item (id int)');
  await using pawl = await connect(memoryEngine());
  const call = pawl.transaction('x', db, (tx) =>
    tx.exec('INSERT INTO item VALUES (1)').prepare('SELECT id FROM item').iterate(),
  );
  await expect(call).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
  expect([db.inTransaction, db.prepare('SELECT id FROM item').all()]).toEqual([false, []]);
});
