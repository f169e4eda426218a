import { MongoClient } from 'mongodb';
import { expect, it } from 'vitest';
import { memoryEngine } from '../../../src/engines/memory/index.ts';
import { connect } from '../../../src/index.ts';
import { closing, started } from '../../advice/database-setup.ts';
import { haveMongodb, MongodbReplicaSet } from '../../support/servers/mongodb-server.ts';

it.skipIf(!haveMongodb())(
  "C5: names MongoDB's time limit for a transaction, and the same work succeeds in several (docs/databases/mongodb.md)",
  async () => {
    const client = closing(new MongoClient((await started(new MongodbReplicaSet())).address));
    const [admin, orders] = [client.db('admin'), client.db().collection('orders')];
    const setLimit = (seconds) =>
      admin.command({ setParameter: 1, transactionLifetimeLimitSeconds: seconds });
    const countOpen = async () => (await admin.command({ serverStatus: 1 })).transactions.currentOpen;
    await orders.insertMany([{ _id: 1 }, { _id: 2 }]);
    const backfill = (_id, session) => orders.updateOne({ _id }, { $set: { currency: 'EUR' } }, { session });
    await using pawl = await connect(memoryEngine());
    const lease = await pawl.acquire('backfill', { ttlMs: 600_000 });

    await setLimit(1);
    const outlasting = lease.transaction(client, async (session) => {
      await backfill(1, session);
      await expect.poll(countOpen).toBe(0);
      await backfill(2, session);
    });
    const error = await outlasting.catch((error) => error);
    expect(error).toMatchObject({ code: 'PAWL_TRANSACTION_ENDED', retryable: true });
    expect(error.message).toMatch(/transactionLifetimeLimitSeconds.*split the work/);
    expect(error.stack).not.toMatch(/idle|ttlMs/);
    expect(await orders.countDocuments({ currency: 'EUR' })).toBe(0);

    // A busy machine can take more than a second even for a short transaction.
    await setLimit(60);
    for (const id of [1, 2]) await lease.transaction(client, (session) => backfill(id, session));
    expect(await orders.countDocuments({ currency: 'EUR' })).toBe(2);
  },
  120_000,
);
