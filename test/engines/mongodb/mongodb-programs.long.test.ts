import { spawn } from 'node:child_process';
import dns from 'node:dns';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MongoClient } from 'mongodb';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { mongodbEngine } from '../../../src/engines/mongodb/index.ts';
import { connect } from '../../../src/index.ts';
import { Bench } from '../../cli/cli.ts';
import { everyCommandWorks } from '../../cli/every-command.ts';
import {
  haveMongodb,
  MongodbReplicaSet,
  MongodbRouter,
  MongodbServer,
} from '../../support/servers/mongodb-server.ts';
import { documentedPrograms, runProgram, saveProgram } from '../../support/servers/server-tools.ts';
import { seeEachOther } from '../two-clients.ts';
import { MongodbFixture } from './mongodb-fixture.ts';

const bench = new Bench();

describe.skipIf(!haveMongodb())('MongoDB as the only database', { timeout: 120_000 }, () => {
  const mongo = new MongodbFixture();
  beforeAll(() => mongo.set.start(), 120_000);
  afterAll(() => mongo.stop());

  it('the first sample takes a lock and exits (docs/databases/mongodb.md)', () => {
    const [program] = documentedPrograms('databases/mongodb');
    expect(runProgram(program, { MONGO_URL: mongo.newStore().address })).toMatch(/with token \d+\n$/);
  });

  it('lets a script exit without close, and reconnects for a lock that comes later', () => {
    const program = `import { setTimeout as sleep } from 'node:timers/promises';
      import { connect } from 'pawl';
      const pawl = await connect(process.env.MONGO_URL);
      await sleep(6000);
      console.log(await pawl.withLock('report', () => sleep(6000, 'done')));`;
    expect(runProgram(program, { MONGO_URL: mongo.newStore().address })).toBe('done\n');
  });

  it('S7: the documented invoice program saves and exits, and its write is rejected if it was paused past its TTL', async () => {
    const { address, database } = mongo.newStore();
    const [, program] = documentedPrograms('databases/mongodb');
    const folder = mkdtempSync(join(import.meta.dirname, '../..', '.snippets-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const stopping = program
      // With `fenced`, it is the database that rejects the late write, and not the client.
      .replace("withLock('invoice:42',", '$& { fenced: true, ttlMs: 3000 },')
      .replace('await lease.transaction', "console.log('stops'); process.kill(process.pid, 'SIGSTOP'); $&");
    saveProgram(join(folder, 'stopping.js'), stopping);
    const environment = { MONGO_URL: address };
    const child = spawn(process.execPath, ['--conditions=pawl-source', join(folder, 'stopping.js')], {
      env: { ...process.env, ...environment },
    });
    onTestFinished(() => void child.kill('SIGKILL'));
    const complaint = child.stderr.toArray();
    await once(child.stdout, 'data');

    expect(runProgram(program, environment)).toBe('saved\n');
    child.kill('SIGCONT');
    expect((await complaint).join('')).toContain('PAWL_STALE_TOKEN');
    expect(await mongo.admin.db(database).collection('invoice').find().toArray()).toEqual([
      { _id: 42, total: 100 },
    ]);
  });

  it('every CLI command works', () =>
    everyCommandWorks(bench, 'mongodb', mongo.newStore().address, /ok +change streams allowed/));

  it('S7: pawl fence clean forgets the tokens of free locks, and keeps those of held ones', async () => {
    const { address } = mongo.newStore();
    const client = mongo.keep(new MongoClient(address));
    await using pawl = await connect(client);
    await pawl.withLock('old', (lease) => lease.transaction(client, () => {}));
    await using held = await pawl.acquire('held', { ttlMs: 600_000 });
    await held.transaction(client, () => {});
    const cleaned = await bench.run('fence', 'clean', '--db', address, '--locks', address);
    expect(cleaned, cleaned.stderr).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('old tokens of 1 resource'),
    });
    await held.transaction(client, () => {});
  });

  it('S2: a client with unusual settings sees the same locks, and names compare byte by byte', async () => {
    const store = mongo.newStore();
    class Subclass extends MongoClient {
      constructor() {
        const serverApi = { version: '1', strict: true } as const;
        super(`${store.address}&w=0&readPreference=secondary`, {
          serverApi,
          promoteValues: false,
          raw: true,
        });
      }
    }
    await seeEachOther(await store.open({ client: new Subclass() }), await store.open());
    await using pawl = await connect(store.address);
    for (const name of ['é', 'e\u0301', 'E', 'e', '$e', 'e.f'])
      expect(await pawl.tryAcquire(name)).not.toBeNull();
  });

  it('finds the members and the set of mongodb+srv:// in the DNS', async () => {
    const { port } = mongo.set.members[0];
    onTestFinished(() => void vi.restoreAllMocks());
    const records = { SRV: [{ name: 'a.pawl.example.test', port }], TXT: [['replicaSet=pawl']] };
    const resolve = vi
      .spyOn(dns.promises, 'resolve')
      .mockImplementation(async (_name, type) => records[type]);
    const { lookup } = dns;
    vi.spyOn(dns, 'lookup').mockImplementation((_name, ...rest) => lookup('127.0.0.1', ...rest));
    await using pawl = await connect('MongoDB+SRV://pawl.example.test/srv?tls=false');
    await pawl.acquire('x');
    expect(resolve).toHaveBeenCalledWith('_mongodb._tcp.pawl.example.test', 'SRV');
    expect(
      await mongo.admin.db('srv').collection('pawl_locks').findOne({ _id: 'entry/lock/x' }),
    ).not.toBeNull();
  });

  it('rejects a newer format or a collection with a collation, and accepts a newer revision', async () => {
    const store = mongo.newStore();
    const [running] = await Promise.all([store.open(), store.open(), store.open()]);
    await store.collection.updateOne({ _id: 'meta' }, { $set: { revision: 99 } });
    await store.open();
    expect(await store.collection.findOne({ _id: 'meta' })).toMatchObject({ format: 1, revision: 99 });
    await store.collection.updateOne({ _id: 'meta' }, { $set: { format: 2 } });
    for (const use of [() => store.open(), () => running.list('x', 1)])
      await expect(use()).rejects.toMatchObject({ code: 'PAWL_STORE_VERSION' });
    const folding = mongo.newStore();
    await mongo.admin
      .db(folding.database)
      .createCollection('pawl_locks', { collation: { locale: 'en', strength: 1 } });
    await expect(folding.open()).rejects.toThrow('collation');
  });

  it('rejects an invalid client, database name or collection name', async () => {
    const client = mongo.admin;
    await using session = client.startSession();
    for (const options of [
      { client: {} },
      { client: session },
      { client, database: 'a.b' },
      { client, collection: '$' },
    ])
      await expect(mongodbEngine(options)).rejects.toMatchObject({ code: 'PAWL_INVALID_ARGUMENT' });
  });

  it('rejects a sharded cluster', async () => {
    const router = new MongodbRouter();
    onTestFinished(() => router.stop());
    await router.start();
    await expect(connect(`mongodb://127.0.0.1:${router.port}/test`)).rejects.toMatchObject({
      code: 'PAWL_STORE_UNUSABLE',
      message: expect.stringContaining('sharded cluster'),
    });
  });

  it('rejects a server without a replica set', async () => {
    const server = new MongodbServer();
    onTestFinished(() => server.stop());
    await server.start();
    await expect(connect(server.address)).rejects.toMatchObject({
      code: 'PAWL_STORE_UNUSABLE',
      message: expect.stringContaining('--replSet'),
    });
  });
});

it.skipIf(!haveMongodb())(
  'uses the client’s credentials and TLS settings, and needs only the documented privileges (docs/databases/mongodb.md)',
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'pawl-mongodb-keys-'));
    const pem = (name: string) => join(import.meta.dirname, `../../server/tls/${name}.pem`);
    writeFileSync(join(folder, 'key'), 'abcdefgh', { mode: 0o600 });
    writeFileSync(
      join(folder, 'both'),
      ['server', 'server-key'].map((name) => readFileSync(pem(name))).join('\n'),
    );
    const mongo = new MongodbFixture(
      new MongodbReplicaSet(1, [
        `--keyFile=${folder}/key`,
        '--tlsMode=allowTLS',
        `--tlsCertificateKeyFile=${folder}/both`,
        `--tlsCAFile=${pem('ca')}`,
        '--tlsAllowConnectionsWithoutCertificates',
      ]),
    );
    onTestFinished(() => mongo.stop().finally(() => rmSync(folder, { recursive: true })));
    await mongo.set.start();
    await mongo.admin.db('admin').command({ createUser: 'root', pwd: 'p@ss/', roles: ['root'] });
    const as = (username: string, more = {}) =>
      mongo.keep(
        new MongoClient(mongo.set.address, {
          auth: { username, password: 'p@ss/' },
          authSource: 'admin',
          ...more,
        }),
      );
    const root = as('root');
    const resource = { db: 'test', collection: 'pawl_locks' };
    const rights = ['find', 'insert', 'update', 'remove', 'changeStream'];
    for (const [name, actions] of Object.entries({
      app: rights,
      deaf: rights.slice(0, -1),
      reader: ['find'],
    })) {
      await root.db('admin').command({ createRole: name, privileges: [{ resource, actions }], roles: [] });
      await root.db('admin').command({ createUser: name, pwd: 'p@ss/', roles: [name] });
    }
    const open = async (client: MongoClient) => mongo.keep(await mongodbEngine({ client }));
    const warnings = async (client: MongoClient) =>
      (await (await open(client)).check())
        .filter(({ warning }) => warning !== null)
        .map(({ setting }) => setting);

    await expect(open(as('app'))).rejects.toThrow('pawl migrate');
    await open(root);
    expect(await warnings(as('app', { tls: true, tlsCAFile: pem('ca') }))).toEqual([]);
    expect(await warnings(as('deaf'))).toEqual(['change streams refused']);
    expect(await warnings(as('reader'))).toContain('opening a session is refused');
    await expect(open(as('app', { tls: true }))).rejects.toThrow(/certificate/);
    await expect(open(as('nobody'))).rejects.toMatchObject({
      code: 'PAWL_STORE_UNUSABLE',
      message: expect.stringContaining('authSource'),
    });
    const looking = mongo.keep(await mongodbEngine({ client: as('reader'), readOnly: true }));
    expect(await looking.list('x', 1)).toEqual([]);

    // An account may evict its own stalled transactions without further rights.
    const engine = await open(as('app'));
    const goOn = await mongo.stall('test', 'entry/x', as('app'));
    await engine.commit([
      { conditions: [], alive: [], puts: [{ key: 'x', value: '' }], deletes: [], messages: [] },
    ]);
    expect(await goOn()).toBe('evicted');
  },
  120_000,
);
