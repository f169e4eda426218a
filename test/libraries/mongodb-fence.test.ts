import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { Mongoose } from 'mongoose';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { documentFence, mongodbFence } from '../../src/fences/mongodb/index.ts';
import { connect } from '../../src/index.ts';
import { documentedPrograms, runProgram } from '../engines/server-tools.ts';
import { fencedValue } from '../fences/fenced-value.ts';
import { haveMongodb, MongodbReplicaSet, MongodbServer } from '../fences/mongodb-server.ts';
import { expectReportedRefusal } from '../fences/reported-refusal.ts';

const failure = (code: string, text = '') =>
  expect.objectContaining({ code: `PAWL_${code}`, message: expect.stringContaining(text) });
const [stale, usage] = [failure('STALE_TOKEN'), failure('FENCE_USAGE')];

describe.skipIf(!haveMongodb())('the fence in a MongoDB replica set', () => {
  const set = new MongodbReplicaSet(1, ['--setParameter=enableTestCommands=1']);
  const mongoose = new Mongoose();
  const Invoice = mongoose.model('Invoice', new mongoose.Schema({ _id: Number, total: Number }), 'invoice');
  const fence = mongodbFence();
  let client: MongoClient;
  let invoices;
  let tokens;
  beforeAll(async () => {
    await set.start();
    client = new MongoClient(set.address);
    await mongoose.connect(set.address);
    [invoices, tokens] = ['invoice', 'pawl_fence'].map((name) => client.db().collection(name));
  });
  afterAll(async () => {
    await Promise.all([client?.close(), mongoose.disconnect()]);
    await set.stop();
  });
  beforeEach(async () => {
    await tokens.deleteMany({ _id: { $ne: '' } });
    await tokens.replaceOne({ _id: '' }, { layout: '1.1' });
    await invoices.replaceOne({ _id: 42 }, { total: 0 }, { upsert: true });
  });

  const total = async () => (await invoices.findOne({ _id: 42 })).total;
  const add = (more: number) => async (session) => {
    const found = await invoices.findOne({ _id: 42 }, { session });
    await invoices.updateOne({ _id: 42 }, { $set: { total: found.total + more } }, { session });
  };
  const failCommits = (times: number, data: object) =>
    client.db('admin').command({
      configureFailPoint: 'failCommand',
      mode: { times },
      data: { failCommands: ['commitTransaction'], ...data },
    });
  /** Runs a transaction whose work stops after its write. */
  const stopped = async (run) => {
    const [inside, goOn] = [Promise.withResolvers(), Promise.withResolvers()];
    const done = run(async (session) => {
      await add(1)(session);
      inside.resolve();
      await goOn.promise;
    });
    await inside.promise;
    return () => {
      goOn.resolve();
      return done;
    };
  };

  it('S7: a lease fences mongodb and Mongoose with the same tokens', async () => {
    const pawl = await connect(memoryEngine());
    const first = await pawl.acquire('invoice');
    await first.transaction(client, add(1));
    await first.release();
    const second = await pawl.acquire('invoice');
    for (const db of [mongoose, mongoose.connection]) {
      await second.transaction(db, (session) =>
        Invoice.updateOne({ _id: 42 }, { $inc: { total: 10 } }, { session }),
      );
    }
    await mongoose.connection.transaction(async (session) => {
      await second.fence(session);
      await Invoice.updateOne({ _id: 42 }, { $inc: { total: 100 } }, { session });
    });
    await expect(fence.transaction(client, 'invoice', first.token, add(1000))).rejects.toThrow(stale);
    expect(await total()).toBe(121);
    await pawl.close();
  });

  it('S7: the client of a lease hears once of its refused transaction or raise', async () => {
    await expectReportedRefusal((bearer) => fence.transaction(client, 'a', bearer, add(1)));
    await expectReportedRefusal((bearer) => fence.raise(client, 'b', bearer));
    await expectReportedRefusal((bearer) =>
      mongoose.connection.transaction((session) => fence.fenced(session, 'c', bearer)),
    );
  });

  it('a commit that was interrupted, as by the next holder, is asked for its outcome', async () => {
    await failCommits(2, { errorCode: 11601 });
    await fence.transaction(client, 'a', 1n, add(1));
    expect(await total()).toBe(1);
  });

  it('the program of the document does what it says', () => {
    const program = documentedPrograms('fences').find((text) => text.includes('documentFence(orders)'));
    const driver = `'${import.meta.resolve('mongodb')}'`;
    const text = program.replace("'mongodb'", driver);
    expect(runProgram(text, { MONGO_URL: set.address })).toBe('total 150\n');
  });

  it('S7: tells tokens apart beyond 2^53', async () => {
    await fence.raise(client, '$a.b', 2n ** 53n + 1n);
    await expect(fence.transaction(client, '$a.b', 2n ** 53n, add(1))).rejects.toThrow(stale);
    expect(await fence.highest(client, '$a.b')).toBe(2n ** 53n + 1n);
  });

  it('transactions at once run one after the other, and each work once', async () => {
    let runs = 0;
    const counted = (session) => {
      runs += 1;
      return add(1)(session);
    };
    await Promise.all(Array.from({ length: 10 }, () => fence.transaction(client, 'a', 1n, counted)));
    expect([await total(), runs]).toEqual([10, 10]);
  });

  it('an error of the work stays its error, and undoes its writes', async () => {
    const error = new Error('of the work');
    const work = (session) => add(1)(session).then(() => Promise.reject(error));
    await expect(fence.transaction(client, 'a', 1n, work)).rejects.toBe(error);
    expect(await total()).toBe(0);
  });

  it('L1: the next holder ends the transaction of a stopped one', async () => {
    const resume = await stopped((work) => fence.transaction(client, 'a', 1n, work));
    await fence.transaction(client, 'a', 2n, add(10));
    await expect(resume()).rejects.toThrow(stale);
    expect(await total()).toBe(10);
  }, 30_000);

  it('L1: also if the stopped one has opened the transaction itself', async () => {
    const own = (token) => (work) =>
      client.withSession((session) =>
        session.withTransaction(async () => {
          await fence.fenced(session, 'a', token);
          await work(session);
        }),
      );
    const resume = await stopped(own(1n));
    await own(2n)(add(10));
    await expect(resume()).rejects.toThrow(stale);
    expect(await total()).toBe(10);
  }, 30_000);

  it('a holder with the same token waits, and ends nothing', async () => {
    const resume = await stopped((work) => fence.transaction(client, 'a', 1n, work));
    const second = fence.transaction(client, 'a', 1n, add(10));
    await sleep(800);
    await Promise.all([resume(), second]);
    expect(await total()).toBe(11);
  });

  it('S7: nothing gets through the session after the work, also from a document of Mongoose', async () => {
    let late;
    const [session, invoice] = await fence.transaction(mongoose, 'a', 1n, async (each) => {
      const found = await Invoice.findById(42).session(each);
      late = Invoice.collection
        .updateOne({ _id: 42 }, { $set: { total: 1 } }, { session: each })
        .catch((error) => error);
      return [each, found];
    });
    expect(await late).toBeInstanceOf(Error);
    await expect(Invoice.updateOne({ _id: 42 }, { total: 2 }, { session })).rejects.toThrow(usage);
    invoice.total = 3;
    await expect(invoice.save()).rejects.toThrow(usage);
    expect(await total()).toBe(0);
    invoice.$session(null);
    await invoice.save();
  });

  it.each(['commitTransaction', 'abortTransaction', 'endSession'])(
    'S7: the work cannot call %s',
    async (method) => {
      const work = async (session) => {
        await add(1)(session);
        await session[method]();
        await add(1)(session);
      };
      await expect(fence.transaction(client, 'a', 1n, work)).rejects.toThrow(usage);
      expect(await total()).toBe(0);
    },
  );

  it('refuses a nested transaction, and a session without one', async () => {
    const nested = () => fence.transaction(client, 'a', 1n, add(1));
    await expect(fence.transaction(client, 'a', 1n, nested)).rejects.toThrow(usage);
    await expect(client.withSession((session) => fence.fenced(session, 'a', 1n))).rejects.toThrow(usage);
  });

  it('a work that swallows an error of the server commits nothing', async () => {
    const work = async (session) => {
      await add(1)(session);
      await invoices.insertOne({ _id: 42 }, { session }).catch(() => {});
    };
    await expect(fence.transaction(client, 'a', 1n, work)).rejects.toThrow(failure('TRANSACTION_ENDED'));
    expect(await total()).toBe(0);
  });

  it('C5: a commit that gets no answer twice has an unknown outcome', async () => {
    await failCommits(1, { closeConnection: true });
    await fence.transaction(client, 'a', 1n, add(1));
    expect(await total()).toBe(1);
    await failCommits(2, { closeConnection: true });
    await expect(fence.transaction(client, 'a', 1n, add(1))).rejects.toThrow(failure('WRITE_UNKNOWN'));
    await fence.transaction(client, 'a', 2n, add(10));
    expect(await total()).toBe(11);
  });

  it('S7: forget removes old tokens, and refuses them for every resource', async () => {
    await Promise.all([fence.raise(client, 'a', 9n), fence.raise(client, 'b', 10n)]);
    expect(await fence.forget(client, 10n)).toBe(1);
    expect(await fence.forget(client, 2n)).toBe(0);
    for (const resource of ['a', 'c']) await expect(fence.raise(client, resource, 9n)).rejects.toThrow(stale);
    await fence.raise(client, 'a', 10n);
  });

  it('S7: refuses the write if it does not understand its documents', async () => {
    await fence.raise(client, 'a', 1n);
    await tokens.updateOne({ _id: '' }, { $set: { layout: '2.0' } });
    await expect(fence.transaction(client, 'a', 2n, add(1))).rejects.toThrow(failure('FENCE_VERSION'));
    await tokens.updateOne({ _id: '' }, { $set: { layout: '1.9' } });
    await tokens.updateOne({ _id: 'a' }, { $set: { token: 1 } });
    await expect(fence.transaction(client, 'a', 2n, add(1))).rejects.toThrow(usage);
    expect(await total()).toBe(0);
  });

  it("uses Mongoose's dbName and its storage of sessions, and asks for a database that a session hides", async () => {
    const other = new Mongoose().set('transactionAsyncLocalStorage', true);
    await other.connect(set.address.replace('/test', '/'), { dbName: 'shop' });
    const Order = other.model('Order', new other.Schema({}));
    await Order.init();
    const failing = () => Order.create({}).then(() => Promise.reject(new Error('undo')));
    await expect(fence.transaction(other, 'a', 5n, failing)).rejects.toThrow('undo');
    expect(await Order.countDocuments()).toBe(0);
    const inOwn = (each) => other.connection.transaction((session) => each.fenced(session, 'a', 4n));
    await expect(inOwn(fence)).rejects.toThrow(failure('FENCE_USAGE', '"database"'));
    await expect(inOwn(mongodbFence({ database: 'shop' }))).rejects.toThrow(stale);
    await other.disconnect();
  });
});

describe.skipIf(!haveMongodb())('a single MongoDB server', () => {
  const server = new MongodbServer();
  let client: MongoClient;
  let accounts;
  beforeAll(async () => {
    await server.start();
    client = new MongoClient(server.address);
    accounts = client.db().collection('account');
  });
  afterAll(async () => {
    await client?.close();
    await server.stop();
  });

  it('refuses a transaction, and names the fence for one document', async () => {
    const attempt = mongodbFence().transaction(client, 'a', 1n, () => {});
    await expect(attempt).rejects.toThrow(failure('FENCE_USAGE', 'documentFence'));
  });

  fencedValue(async () => {
    await accounts.deleteMany({});
    const fence = documentFence(accounts);
    return {
      raise: (bearer) => fence.raise('account', bearer, 1),
      write: (bearer, value) => fence.update('account', bearer, 1, { $set: { value } }),
      read: async () => (await accounts.findOne({ _id: 1 }))?.value ?? 0,
    };
  });

  it('S7: of first writes at once, none lands after a higher token', async () => {
    const fence = documentFence(accounts);
    const write = (token: number) => fence.update('a', BigInt(token), 'log', { $push: { log: token } });
    await Promise.allSettled([3, 1, 5, 5, 2, 4, 5].map(write));
    const { log } = await accounts.findOne({ _id: 'log' });
    expect(log).toEqual(log.toSorted());
    expect(log.slice(-3)).toEqual([5, 5, 5]);
  });

  it("refuses a token field of another program, and passes on a duplicate in the user's index", async () => {
    const users = client.db().collection('user');
    await users.createIndex({ mail: 1 }, { unique: true });
    await users.insertOne({ _id: 1, mail: 'a', pawl_token: 7 });
    const fence = documentFence(users);
    await expect(fence.raise('a', 8n, 1)).rejects.toThrow(usage);
    await expect(fence.update('a', 8n, 2, { $set: { mail: 'a' } })).rejects.toMatchObject({ code: 11000 });
    await expect(fence.update('a', 8n, 2, { mail: 'b' })).rejects.toThrow(usage);
  });
});
