import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { memoryEngine } from '../../../src/engines/memory/index.ts';
import { documentFence, mongodbFence } from '../../../src/fences/mongodb/index.ts';
import { connect } from '../../../src/index.ts';
import { DRIVER_URL, MongoClient, Mongoose } from '../../libraries/mongodb-packages.ts';
import { PREVIOUS } from '../../releases/release.ts';
import { restore } from '../../releases/saved.ts';
import { haveMongodb, MongodbReplicaSet, MongodbServer } from '../../support/servers/mongodb-server.ts';
import { documentedPrograms, runProgram } from '../../support/servers/server-tools.ts';
import { fencedValue } from '../fenced-value.ts';
import { expectReportedRejection } from '../reported-rejection.ts';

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
  /** Starts a transaction whose callback pauses after its write. @returns a function that resumes it */
  const startStalled = async (run) => {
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

  it("S7: reports a rejected transaction or raise to the lease's client exactly once", async () => {
    await expectReportedRejection((bearer) => fence.transaction(client, 'a', bearer, add(1)));
    await expectReportedRejection((bearer) => fence.raise(client, 'b', bearer));
    await expectReportedRejection((bearer) =>
      mongoose.connection.transaction((session) => fence.fenced(session, 'c', bearer)),
    );
  });

  it('retries an interrupted commit to learn its outcome', async () => {
    await failCommits(2, { errorCode: 11601 });
    await fence.transaction(client, 'a', 1n, add(1));
    expect(await total()).toBe(1);
  });

  it('runs the sample program from the docs', () => {
    const program = documentedPrograms('reference/fences-by-hand').find((text) =>
      text.includes('documentFence(orders)'),
    );
    const text = program.replace("'mongodb'", `'${DRIVER_URL}'`);
    expect(runProgram(text, { MONGO_URL: set.address })).toBe('total 150\n');
  });

  it('S7: tells tokens apart beyond 2^53', async () => {
    await fence.raise(client, '$a.b', 2n ** 53n + 1n);
    await expect(fence.transaction(client, '$a.b', 2n ** 53n, add(1))).rejects.toThrow(stale);
    expect(await fence.highest(client, '$a.b')).toBe(2n ** 53n + 1n);
  });

  it('runs concurrent transactions one at a time, and each callback only once', async () => {
    let runs = 0;
    const counted = (session) => {
      runs += 1;
      return add(1)(session);
    };
    await Promise.all(Array.from({ length: 10 }, () => fence.transaction(client, 'a', 1n, counted)));
    expect([await total(), runs]).toEqual([10, 10]);
  });

  it('rolls back and rethrows the error unchanged if the callback throws', async () => {
    const error = new Error('of the work');
    const work = (session) => add(1)(session).then(() => Promise.reject(error));
    await expect(fence.transaction(client, 'a', 1n, work)).rejects.toBe(error);
    expect(await total()).toBe(0);
  });

  it("L1: the next holder aborts a stalled holder's transaction", async () => {
    const resume = await startStalled((work) => fence.transaction(client, 'a', 1n, work));
    await fence.transaction(client, 'a', 2n, add(10));
    await expect(resume()).rejects.toThrow(stale);
    expect(await total()).toBe(10);
  }, 30_000);

  it('L1: the next holder aborts a stalled transaction that the application opened itself', async () => {
    const own = (token) => (work) =>
      client.withSession((session) =>
        session.withTransaction(async () => {
          await fence.fenced(session, 'a', token);
          await work(session);
        }),
      );
    const resume = await startStalled(own(1n));
    await own(2n)(add(10));
    await expect(resume()).rejects.toThrow(stale);
    expect(await total()).toBe(10);
  }, 30_000);

  const connectWith = (options) => {
    const other = new MongoClient(set.address, options);
    onTestFinished(() => other.close());
    return other;
  };
  const STRICT = { serverApi: { version: '1', strict: true, deprecationErrors: true } };
  const watchWarnings = () => {
    const warn = vi.spyOn(process, 'emitWarning');
    onTestFinished(() => warn.mockRestore());
    return () => warn.mock.calls.map(([, options]) => options?.code);
  };

  it('L1: the next holder aborts a stalled transaction even if its client may not kill sessions', async () => {
    const [first, inside, goOn] = [connectWith(STRICT), Promise.withResolvers(), Promise.withResolvers()];
    const late = fence.transaction(first, 'a', 1n, async (session) => {
      await first
        .db()
        .collection('invoice')
        .updateOne({ _id: 42 }, { $set: { total: 1 } }, { session });
      inside.resolve();
      await goOn.promise;
    });
    await inside.promise;
    await fence.raise(connectWith(STRICT), 'a', 2n);
    goOn.resolve();
    await expect(late).rejects.toThrow(stale);
    expect(await total()).toBe(0);
  }, 30_000);

  it('S8: raise stores its token again if the primary has lost it before a majority had it', async () => {
    await fence.raise(client, 'a', 7n);
    const lossy = connectWith({});
    const db = lossy.db.bind(lossy);
    let losses = 1;
    lossy.db = (name) => {
      const collection = (each) => {
        const real = db(name).collection(each);
        const bulkWrite = real.bulkWrite.bind(real);
        const lose = () =>
          losses-- > 0 && tokens.updateOne({ _id: 'a' }, { $set: { token: '7'.padStart(19, '0') } });
        return Object.assign(real, { bulkWrite: (...args) => bulkWrite(...args).finally(lose) });
      };
      return Object.assign(db(name), { collection });
    };
    await fence.raise(lossy, 'a', 8n);
    expect([losses, await fence.highest(client, 'a')]).toEqual([-1, 8n]);
  });

  it("sends four commands for an empty transaction, and leaves no session in the fence's document", async () => {
    const watched = connectWith({ monitorCommands: true });
    await fence.transaction(watched, 'a', 1n, () => {});
    const events = [];
    watched.on('commandStarted', ({ commandName }) => events.push(commandName));
    for (const token of [2n, 2n]) await fence.transaction(watched, 'a', token, () => events.push('work'));
    const each = ['update', 'find', 'update', 'work', 'commitTransaction'];
    expect(events.toSorted()).toEqual([...each, ...each].toSorted());
    expect(await tokens.findOne({ _id: 'a' })).toMatchObject({ sessions: [], transactions: [] });
  });

  it("S7: rejects a transaction's token below the threshold of forget, and doesn't store one that exceeds maxJump", async () => {
    await fence.forget(client, 10n);
    await expect(fence.transaction(client, 'a', 9n, add(1))).rejects.toThrow(stale);
    const jumped = mongodbFence({ maxJump: 5n }).transaction(client, 'b', 99n, add(1));
    await expect(jumped).rejects.toThrow(failure('TOKEN_JUMP'));
    expect([await total(), await fence.highest(client, 'b')]).toEqual([0, undefined]);
  });

  it('keeps working after its collection was dropped, and warns', async () => {
    const warnings = watchWarnings();
    await fence.transaction(client, 'a', 9n, add(1));
    await tokens.drop();
    for (const token of [2n, 3n]) await fence.transaction(client, 'a', token, add(1));
    expect([await total(), warnings()]).toEqual([3, ['PAWL_FENCE_TOKENS_GONE']]);
    expect(await tokens.findOne({ _id: '' })).toMatchObject({ layout: '1.2' });
  });

  it('S7, U3: a useDb connection shares one fence among all kinds of call, and with the previous release', async () => {
    const tenant = mongoose.connection.useDb('tenant');
    const old = (await PREVIOUS.load('pawl/fences/mongodb')).mongodbFence();
    const calls = [
      (token) => tenant.transaction((session) => fence.fenced(session, 'a', token)),
      (token) => old.transaction(tenant, 'a', token, () => {}),
      (token) => fence.raise(tenant.getClient(), 'a', token),
    ];
    let token = 1n;
    for (const other of calls) {
      await fence.transaction(tenant, 'a', ++token, () => {});
      await expect(other(token - 1n)).rejects.toThrow(stale);
      await other(++token);
      await expect(fence.transaction(tenant, 'a', token - 1n, () => {})).rejects.toThrow(stale);
    }
  });

  it("U2, S7: upgrades the layout of 0.2.0, and doesn't mistake a later token from 0.2.0 for a tenant's copy", async () => {
    const [options, tenant] = [{ collection: 'revised' }, mongoose.connection.useDb('tenant')];
    const shared = mongoose.connection.db.collection('revised');
    const layout = async () => (await shared.findOne({ _id: '' })).layout;
    await restore('fence', '0.2.0', { kind: 'mongodb', address: set.address }, () => 'revised');
    expect(await layout()).toBe('1.1');
    await using pawl = await connect(memoryEngine());
    const lease = await pawl.acquire('a');
    const today = mongodbFence(options);
    await today.raise(tenant, 'a', lease);
    expect(await shared.findOne({ _id: 'a' })).toHaveProperty('copied');

    // 0.2.0 raises the token, and leaves `copied` as it is.
    await shared.updateOne({ _id: 'a' }, { $set: { token: `${lease.token + 1n}`.padStart(19, '0') } });
    expect(await layout()).toBe('1.2');
    await expect(today.raise(tenant, 'a', lease)).rejects.toThrow(stale);
    await shared.updateOne({ _id: '' }, { $set: { layout: '1.10' } });
    await mongodbFence(options).migrate(tenant);
    expect(await layout()).toBe('1.10');
  });

  it('U1, S7: tenants with separate lock stores can share a resource name, and stale holders are still rejected', async () => {
    const [north, south] = ['north', 'south'].map((name) => mongoose.connection.useDb(name));
    const engine = memoryEngine();
    await engine.raiseVersion(100n);
    const [low, high] = [await connect(memoryEngine()), await connect(engine)];
    onTestFinished(() => Promise.all([low.close(), high.close()]));
    const [ofNorth, ofSouth] = [await low.acquire('plan'), await high.acquire('plan')];
    await ofSouth.transaction(south, () => {});
    expect(await ofNorth.transaction(north, () => 'written')).toBe('written');
    await fence.raise(north, 'plan', ofNorth);
    await expect(ofNorth.transaction(south, () => {})).rejects.toThrow(stale);
    // A session does not show its database.
    await north.transaction((session) => fence.fenced(session, 'plan', 200n));
    await expect(ofNorth.transaction(north, () => {})).rejects.toThrow(stale);

    const earlier = await low.acquire('both');
    await earlier.release();
    await low.transaction('both', south, () => {});
    await expect(fence.transaction(north, 'both', earlier, () => {})).rejects.toThrow(stale);
  });

  it('S7: with transactionAsyncLocalStorage, a Mongoose transaction inside the callback joins the fenced one', async () => {
    const other = new Mongoose().set('transactionAsyncLocalStorage', true);
    onTestFinished(() => other.disconnect());
    await other.connect(set.address);
    const Entry = other.model('Entry', new other.Schema({}));
    await Entry.init();
    const helper = (after = () => {}) => other.connection.transaction(() => Entry.create({}).then(after));
    const fail = () => Promise.reject(new Error('undo'));
    await expect(fence.transaction(other, 'a', 1n, () => helper().then(fail))).rejects.toThrow('undo');
    await expect(fence.transaction(other, 'a', 1n, () => helper(fail).catch(() => {}))).rejects.toThrow(
      'undo',
    );
    await expect(helper(fail)).rejects.toThrow('undo');
    expect(await Entry.countDocuments()).toBe(0);
    await fence.transaction(other, 'a', 1n, () => helper());
    await helper();
    expect(await Entry.countDocuments()).toBe(2);
  });

  it('maxHoldMs ends a transaction whose operation hangs', async () => {
    await using pawl = await connect(memoryEngine());
    const hang = (session) => invoices.findOne({ $where: 'sleep(60000) || true' }, { session });
    const held = pawl.withLock('a', { maxHoldMs: 1500 }, (lease) =>
      lease.transaction(client, (session) => add(1)(session).then(() => hang(session))),
    );
    await expect(held).rejects.toThrow();
    await invoices.updateOne({ _id: 42 }, { $inc: { total: 10 } });
    expect(await total()).toBe(10);
  }, 30_000);

  it('L1: maxHoldMs frees the data although the hanging operation has the only connection', async () => {
    await using pawl = await connect(memoryEngine());
    const narrow = new MongoClient(set.address, { maxPoolSize: 1 });
    onTestFinished(() => narrow.close());
    const own = narrow.db().collection('invoice');
    const lease = await pawl.acquire('a', { maxHoldMs: 2500 });
    const held = lease.transaction(narrow, async (session) => {
      await own.updateOne({ _id: 42 }, { $inc: { total: 1 } }, { session });
      await own.findOne({ $where: 'sleep(55000) || true' }, { session });
    });
    await expect(held).rejects.toThrow('maxHoldMs');
    await own.updateOne({ _id: 42 }, { $inc: { total: 10 } });
    expect(await total()).toBe(10);
  }, 30_000);

  it('a transaction waits for another with the same token instead of aborting it', async () => {
    const resume = await startStalled((work) => fence.transaction(client, 'a', 1n, work));
    const second = fence.transaction(client, 'a', 1n, add(10));
    await sleep(800);
    await Promise.all([resume(), second]);
    expect(await total()).toBe(11);
  });

  it('S7: the session rejects writes after the callback has returned, even from a Mongoose document', async () => {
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

  it('S7: advises a way to save a Mongoose document later that keeps the write fenced (docs/reference/fences-by-hand.md)', async () => {
    const invoice = await fence.transaction(mongoose, 'a', 1n, (session) =>
      Invoice.findById(42).session(session),
    );
    invoice.total = 1;
    const { message } = await fence
      .transaction(mongoose, 'a', 1n, () => invoice.save())
      .catch((error) => error);
    expect(message).toContain('save({ session })');
    expect(message).not.toContain('$session(null)');
    await fence.transaction(mongoose, 'a', 1n, (session) => invoice.save({ session }));
    const saveAndFail = async (session) => {
      await invoice.set({ total: 2 }).save({ session });
      throw new Error('roll back');
    };
    await expect(fence.transaction(mongoose, 'a', 1n, saveAndFail)).rejects.toThrow('roll back');
    expect(await total()).toBe(1);
  });

  it("C5: doesn't blame a write conflict on an idle transaction", async () => {
    const conflicting = async (session) => {
      await add(1)(undefined);
      await add(1)(session);
    };
    const error = await fence.transaction(client, 'a', 1n, conflicting).catch((error) => error);
    expect(error).toEqual(failure('TRANSACTION_ENDED', 'Another writer changed the same document'));
    expect(error.message).not.toContain('idle');
  });

  it('a retry after a conflict only writes a Mongoose document that it loads again (docs/databases/mongodb.md)', async () => {
    const counters = mongoose.connection.db.collection('counter');
    const count = (session?) => counters.updateOne({ _id: 1 }, { $inc: { n: 1 } }, { session, upsert: true });
    await count();
    const save = (load, meanwhile = () => {}) =>
      fence.transaction(mongoose, 'a', 1n, async (session) => {
        await (await load(session)).set({ total: 50 }).save({ session });
        await meanwhile();
        await count(session);
      });
    const outside = await Invoice.findById(42);
    await expect(save(() => outside, count)).rejects.toMatchObject({
      code: 'PAWL_TRANSACTION_ENDED',
      retryable: true,
    });
    await save(() => outside);
    expect(await total()).toBe(0);
    await save((session) => Invoice.findById(42).session(session));
    expect(await total()).toBe(50);
  });

  it.each(['commitTransaction', 'abortTransaction', 'endSession'])(
    'S7: rejects a callback that calls %s',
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

  it('rejects a nested transaction, and a session that has no transaction', async () => {
    const nested = () => fence.transaction(client, 'a', 1n, add(1));
    await expect(fence.transaction(client, 'a', 1n, nested)).rejects.toThrow(usage);
    await expect(client.withSession((session) => fence.fenced(session, 'a', 1n))).rejects.toThrow(usage);
  });

  it("rejects a transaction while the caller's own fenced one is open, and accepts it afterwards", async () => {
    const session = client.startSession();
    onTestFinished(() => session.endSession());
    session.startTransaction();
    await fence.fenced(session, 'a', 1n);
    await expect(fence.transaction(client, 'a', 1n, add(1))).rejects.toThrow(usage);
    await session.commitTransaction();
    await fence.transaction(client, 'a', 1n, add(10));
    expect(await total()).toBe(10);
  });

  it('throws and commits nothing if the callback swallows a server error', async () => {
    const work = async (session) => {
      await add(1)(session);
      await invoices.insertOne({ _id: 42 }, { session }).catch(() => {});
    };
    await expect(fence.transaction(client, 'a', 1n, work)).rejects.toThrow(failure('TRANSACTION_ENDED'));
    expect(await total()).toBe(0);
  });

  it('C5: retries a commit that gets no response once, and then throws PAWL_WRITE_UNKNOWN', async () => {
    await failCommits(1, { closeConnection: true });
    await fence.transaction(client, 'a', 1n, add(1));
    expect(await total()).toBe(1);
    await failCommits(2, { closeConnection: true });
    await expect(fence.transaction(client, 'a', 1n, add(1))).rejects.toThrow(failure('WRITE_UNKNOWN'));
    await fence.transaction(client, 'a', 2n, add(10));
    expect(await total()).toBe(11);
  });

  it('S7: forget removes old tokens, and rejects them for every resource', async () => {
    await Promise.all([fence.raise(client, 'a', 9n), fence.raise(client, 'b', 10n)]);
    expect(await fence.forget(client, 10n)).toBe(1);
    expect(await fence.forget(client, 2n)).toBe(0);
    for (const resource of ['a', 'c']) await expect(fence.raise(client, resource, 9n)).rejects.toThrow(stale);
    await fence.raise(client, 'a', 10n);
  });

  it('S7: rejects the write if the stored format is newer or the stored token is malformed', async () => {
    await fence.raise(client, 'a', 1n);
    await tokens.updateOne({ _id: '' }, { $set: { layout: '2.0' } });
    await expect(fence.transaction(client, 'a', 2n, add(1))).rejects.toThrow(failure('FENCE_VERSION'));
    await tokens.updateOne({ _id: '' }, { $set: { layout: '1.9' } });
    await tokens.updateOne({ _id: 'a' }, { $set: { token: 1 } });
    await expect(fence.transaction(client, 'a', 2n, add(1))).rejects.toThrow(usage);
    expect(await total()).toBe(0);
  });

  it("respects Mongoose's dbName and transactionAsyncLocalStorage, and needs the database option for a bare session (docs/databases/mongodb.md, docs/reference/fences-by-hand.md)", async () => {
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

  it('rejects a transaction, and suggests documentFence', async () => {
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

  it.each([undefined, null, {}])(
    'S7: documentFence throws instead of assuming success on the response %j',
    async (answer) => {
      const fence = documentFence({ findOne: async () => null, updateOne: async () => answer });
      await expect(fence.raise('a', 1n, 1)).rejects.toThrow(usage);
    },
  );

  it('S7: documentFence applies concurrent first writes only in token order', async () => {
    const fence = documentFence(accounts);
    const write = (token: number) => fence.update('a', BigInt(token), 'log', { $push: { log: token } });
    await Promise.allSettled([3, 1, 5, 5, 2, 4, 5].map(write));
    const { log } = await accounts.findOne({ _id: 'log' });
    expect(log).toEqual(log.toSorted());
    expect(log.slice(-3)).toEqual([5, 5, 5]);
  });

  it('S7: documentFence rejects a write if a newer holder writes just after its check', async () => {
    const write = (collection, token: bigint) =>
      documentFence(collection).update('a', token, 'overtaken', { $set: { by: Number(token) } });
    await write(accounts, 1n);
    const overtaken = {
      findOne: (...args) => accounts.findOne(...args),
      updateOne: (...args) => write(accounts, 3n).then(() => accounts.updateOne(...args)),
    };
    await expect(write(overtaken, 2n)).rejects.toThrow(stale);
    expect(await accounts.findOne({ _id: 'overtaken' })).toMatchObject({ by: 3 });
  });

  it("documentFence rejects a malformed token field, and rethrows the application's duplicate key error", async () => {
    const users = client.db().collection('user');
    await users.createIndex({ mail: 1 }, { unique: true });
    await users.insertOne({ _id: 1, mail: 'a', pawl_token: 7 });
    const fence = documentFence(users);
    await expect(fence.raise('a', 8n, 1)).rejects.toThrow(usage);
    await expect(fence.update('a', 8n, 2, { $set: { mail: 'a' } })).rejects.toMatchObject({ code: 11000 });
    await expect(fence.update('a', 8n, 2, { mail: 'b' })).rejects.toThrow(usage);
  });
});
