import { MongoClient } from 'mongodb';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mongodbOnceStore, once } from '../../src/once/index.ts';
import { expectRecordedDespite } from '../once/interrupted-payment.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { CELLS } from './cells.ts';

/* A fail point makes the server send these errors on cue. `test/once/once-outages.long.test.ts` has real step-downs. */

describe.skipIf(!haveMongodb())('once while the primary of MongoDB changes', () => {
  const set = new MongodbReplicaSet(1, ['--setParameter=enableTestCommands=1']);
  beforeAll(() => set.start(), 600_000);
  afterAll(() => set.stop());

  async function failNextWrite(errorCode: number): Promise<void> {
    await using admin = new MongoClient(set.address);
    const data = { failCommands: ['findAndModify'], errorCode };
    await admin.db('admin').command({ configureFailPoint: 'failCommand', mode: { times: 1 }, data });
  }

  describe.each(CELLS.filter(({ database }) => database === 'MongoDB'))('with $library', ({ connect }) => {
    async function storeAt(url: string) {
      const { db, close } = await connect({ url, driver: { heartbeatFrequencyMS: 500 } });
      onTestFinished(close);
      return mongodbOnceStore(db);
    }

    it.each([
      ['NotWritablePrimary', 10107],
      ['NotPrimaryOrSecondary', 13436],
      ['FailedToSatisfyReadPreference', 133],
    ])('records its result after %s', async (_, code) =>
      expectRecordedDespite(
        await storeAt(set.address),
        () => failNextWrite(code),
        () => {},
      ),
    );

    it('O7: waits out NotWritablePrimary if the client is tied to that member', async () => {
      const store = await storeAt(set.members[0].address);
      const call = once(store, crypto.randomUUID(), () => failNextWrite(10107), { onCrash: 'refuse' });
      await expect(call).resolves.toBeUndefined();
    });
  });
});
