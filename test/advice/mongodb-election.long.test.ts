import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { closing, quote, started } from './database-setup.ts';

/** Waits until every member has the data, and returns the primary. */
async function settledPrimary(set: MongodbReplicaSet) {
  const admin = closing(new MongoClient(set.address)).db('admin');
  await admin.command({ appendOplogNote: 1, data: {}, writeConcern: { w: set.members.length } });
  const { primary } = await admin.command({ hello: 1 });
  return set.members.find(({ port }) => primary.endsWith(`:${port}`));
}

it.skipIf(!haveMongodb())(
  'a lease with the recommended TTL survives the crash of the primary (docs/databases/mongodb.md)',
  { timeout: 240_000 },
  async () => {
    const ttlMs = 1000 * Number(quote('databases/mongodb', /a TTL of at least (\d+) seconds/));
    const set = await started(new MongodbReplicaSet(3), { electionTimeoutMillis: 10_000 }); // MongoDB's default.
    // A new member confirms no writes until its initial sync has ended, and after the crash, a renewal needs both survivors.
    const primary = await settledPrimary(set);
    await using pawl = await connect(set.address.replace('/test', '/shop'));
    const lease = await pawl.acquire('invoice', { ttlMs });
    await primary.kill();
    await sleep(ttlMs);
    expect(lease.held).toBe(true);
    expect((await pawl.inspect('invoice')).holders).toMatchObject([{ token: lease.token }]);
  },
);
