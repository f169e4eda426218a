import Database from 'better-sqlite3';
import mongoose from 'mongoose';
import { expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { closing, started } from '../advice/database-setup.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';

it('H5: rolls back a transaction that returns an open iterator of better-sqlite3', async () => {
  const db = closing(new Database(':memory:')).exec('CREATE TABLE item (id int)');
  await using pawl = await connect(memoryEngine());
  const call = pawl.transaction('x', db, (tx) =>
    tx.exec('INSERT INTO item VALUES (1)').prepare('SELECT id FROM item').iterate(),
  );
  await expect(call).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
  expect([db.inTransaction, db.prepare('SELECT id FROM item').all()]).toEqual([false, []]);
});

it.skipIf(!haveMongodb())(
  "H5: runs an array of Mongoose's queries in order (docs/reference/locks.md)",
  async () => {
    const { address } = await started(new MongodbReplicaSet());
    const db = closing(await mongoose.createConnection(address).asPromise());
    const Line = db.model('Line', new mongoose.Schema({ round: Number }));
    await Line.init();
    await using pawl = await connect(memoryEngine(), { defaults: { ttlMs: 600_000 } });
    for (let round = 0; round < 20; round += 1) {
      await pawl.transaction('x', db, (session) => [
        Line.deleteMany({}, { session }),
        Line.updateOne({ round }, { round }, { upsert: true, session }),
      ]);
      expect(await Line.distinct('round')).toEqual([round]);
    }
  },
);
