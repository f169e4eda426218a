import type { MongoClient } from 'mongodb';
import type { Driver } from '../../adapters/mongodb.ts';
import { checkHosts, clientFor } from '../../engines/mongodb/from-address.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { UrlAddress } from '../../input/address.ts';
import { UrlParameters } from '../../input/url-parameters.ts';
import { MarkerWatch } from '../marker.ts';
import { type Connections, type Database, limitTimeouts } from '../own/connections.ts';
import { DEFAULT_TABLE } from '../sql/table.ts';
import { type StatementQueue, TIMEOUT_MS } from '../statement-queue.ts';
import type { DatabaseOnceStore } from '../store.ts';
import { checkNames, mongodbStoreOn } from './store.ts';

const LIMITS = { connections: 40, starts: 32 };
/**
 * Without a name, the driver would use `test`, and providers' URLs often name `admin` only to log in. All applications on the server
 * share those, and the records may be elsewhere.
 */
const SHARED_DATABASES = ['', 'admin', 'local', 'config'];

/** @throws FenceUsageError, InvalidArgumentError */
export function mongodbAt(address: UrlAddress, collection = DEFAULT_TABLE): Database {
  checkHosts('address', address);
  checkNames(collection);
  const parameters = new UrlParameters('address', address.url);
  const named = (pattern: RegExp) => parameters.names.find((name) => pattern.test(name));
  const database =
    parameters.get(named(/^dbName$/i) ?? '') || (/:\/\/[^/?]*\/([^?]*)/.exec(address.url)?.[1] ?? '');
  if (SHARED_DATABASES.includes(database))
    throw new FenceUsageError(
      'once',
      "onceStore needs the name of your application's database in the connection string's path, as in mongodb://HOST/shop?authSource=admin. " +
        'If you already have records, name the database that has their collection, or old operations run again.' +
        (database &&
          ` If they are in ${database}, use mongodbOnceStore(client, { database: '${database}' }).`),
    );
  // `timeoutMS` is no substitute, because some versions of the driver ignore it.
  if (named(/^socketTimeoutMS$/i) === undefined) parameters.set('socketTimeoutMS', String(TIMEOUT_MS));
  limitTimeouts(parameters, /^(?:socket|connect|serverSelection)?timeoutMS$/i);
  return {
    limits: LIMITS,
    open: async (queue, isForCleanup) =>
      connectionsTo(isForCleanup ? address : { ...address, url: parameters.url }, collection, queue),
  };
}

/** The driver's sockets and timers can't be unreferenced. The store outlives its clients, so that it remembers its marker. */
function connectionsTo(address: UrlAddress, collection: string, queue: StatementQueue): Connections {
  let opening: Promise<MongoClient> | undefined;
  const open = async () => {
    const client = await clientFor('address', address);
    return client.connect().catch(async (error) => {
      await client.close().catch(() => {});
      throw error;
    });
  };
  const connect = async () => {
    opening ??= open().catch((error) => {
      opening = undefined;
      throw error;
    });
    const client = (await opening) as Driver;
    return { client, db: client.db() };
  };
  const end = async () => {
    const old = opening;
    opening = undefined;
    await (await old?.catch(() => {}))?.close();
  };
  return {
    store: queued(queue, mongodbStoreOn({ connect }, new MarkerWatch(collection, true), collection)),
    end,
    holdProcess: true,
  };
}

/** The driver hides its connections, so each call of the store takes one place in the queue. */
function queued(queue: StatementQueue, store: DatabaseOnceStore): DatabaseOnceStore {
  return {
    ...store,
    begin: (...args) => queue.run('starts', () => store.begin(...args)),
    finish: (...args) => queue.run('results', () => store.finish(...args)),
    forget: (...args) => queue.run('results', () => store.forget(...args)),
    giveUp: (...args) => queue.run('results', () => store.giveUp(...args)),
    renew: (...args) => queue.run('results', () => store.renew?.(...args)),
    list: (...args) => queue.run('starts', () => store.list(...args)),
    settle: (...args) => queue.run('results', () => store.settle(...args)),
    unfinished: () => queue.run('starts', () => store.unfinished()),
  };
}
