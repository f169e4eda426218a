import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { once } from 'pawl/fences/once';
import { finishWithRetries } from '../../../src/once/finish-retries.ts';
import { slowClock } from '../../once/slow-clock.ts';
import { newName } from '../databases/database.ts';
import { relayTo } from '../databases/relay.ts';
import { eventually } from '../eventually.ts';
import { DATABASES } from './columns.ts';

/* What the cells of the table check. This file doesn't use Vitest, so that Bun can load it too. */

const REPEAT = { onCrash: 'repeat', runMs: 60_000 } as const;
/** Some libraries wait for a connection instead of failing, so an outage ends after this time at the latest. */
const MAX_OUTAGE_MS = 1500;
/** Lets a pool notice that its connection is closed, so that the first attempt has to open a new one. */
const NOTICE_MS = 100;

/** Connects a row's library through a relay, as a new database user. */
export async function setUp(row, ports) {
  const database = DATABASES[row.database];
  // MariaDB opens databases whose names begin with `test_` to all users.
  const name = `once_${newName()}`;
  const admin = (command) => database.admin(ports.healthy, command);
  await admin(database.createUser(name));
  const relay = await relayTo(ports.healthy);
  const address = { dialect: database.dialect, url: database.url(name, relay.port) };
  const client = await eventually(() => row.connect(address));
  let closed: Promise<unknown> | undefined;
  const close = () => (closed ??= client.close());
  const stop = async () => {
    await Promise.race([close(), sleep(2000)]);
    relay.close();
  };
  const store = database.store(client.db, name);
  async function connectAgain() {
    const other = await eventually(() => row.connect(address));
    return { store: database.store(other.db, name), [Symbol.asyncDispose]: () => other.close() };
  }
  return { name, admin, ports, relay, client, close, store, connectAgain, [Symbol.asyncDispose]: stop };
}

export async function expectRecorded(scene, beginOutage): Promise<void> {
  const { store } = scene;
  await eventually(() => store.begin('payment', 'run', { runMs: 1, takeOver: true }));
  const endOutage = await eventually(() => beginOutage(scene));
  await sleep(NOTICE_MS);
  let failures = 0;
  const failedTwice = Promise.withResolvers();
  const finish = (...args) =>
    store.finish(...args).catch((error) => {
      if (++failures === 2) failedTwice.resolve();
      throw error;
    });
  const ended = Promise.race([failedTwice.promise, sleep(MAX_OUTAGE_MS)]).then(endOutage);
  await finishWithRetries(slowClock, { finish }, 'payment', '"paid"', undefined).finally(() => ended);
  assert.equal(await eventually(() => once(store, 'payment', () => 'paid again', REPEAT)), 'paid');
}

/** The first attempt to record the result finds the old client closed, and later ones use the new client. */
export async function expectRecordedByReplacement({ store, close, connectAgain }): Promise<void> {
  await eventually(() => store.begin('payment', 'run', { runMs: 1, takeOver: true }));
  await using replacement = await connectAgain();
  await close();
  let attempts = 0;
  const finish = (...args) => (++attempts === 1 ? store : replacement.store).finish(...args);
  await finishWithRetries(slowClock, { finish }, 'payment', '"paid"', undefined);
  assert.ok(attempts > 1);
  assert.equal(await once(replacement.store, 'payment', () => 'paid again', REPEAT), 'paid');
}

export async function expectNoRetry(scene, damage): Promise<void> {
  let attempts = 0;
  const finish = (...args) => {
    attempts += 1;
    return scene.store.finish(...args);
  };
  // MariaDB's driver stops connecting after a second by default, and loading the other libraries can take longer.
  await eventually(() => scene.store.unfinished());
  await scene.store.begin('payment', 'run', { runMs: 1, takeOver: true });
  await damage(scene);
  await assert.rejects(finishWithRetries(slowClock, { finish }, 'payment', '"paid"', undefined));
  assert.equal(attempts, 1);
}

/** Unlike most errors that the quick retries skip, this one must not start the wait for a failover either. */
export async function expectNoWait(scene, damage): Promise<void> {
  let attempts = 0;
  const finish = (...args) => {
    attempts += 1;
    return scene.store.finish(...args);
  };
  const pay = async () => void (await damage(scene));
  await eventually(() => scene.store.unfinished());
  const call = once({ ...scene.store, finish }, 'payment', pay, { ...REPEAT, keepMs: 3000 });
  const error = await call.catch((thrown) => thrown);
  assert.deepEqual([error?.code, attempts], ['PAWL_ONCE_UNRECORDED', 1], error?.message);
}

export async function expectNoStart({ store, relay }): Promise<void> {
  let attempts = 0;
  const begin = (...args) => {
    attempts += 1;
    return store.begin(...args);
  };
  await eventually(() => store.unfinished());
  relay.close();
  await sleep(NOTICE_MS);
  await assert.rejects(once({ ...store, begin }, 'payment', assert.fail, REPEAT), {
    code: 'PAWL_ENGINE_UNAVAILABLE',
  });
  assert.equal(attempts, 1);
}
