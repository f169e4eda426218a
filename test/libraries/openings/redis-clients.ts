import { ioredis, nodeRedis } from '../clients/redis.ts';
import { HOST } from '../databases/database.ts';

/* Every kind of Redis client. `open` logs in as `app`, in the address's database. */

const LOGIN = { username: 'app', password: 'dummy' };
const ignore = () => {};

export const urlOf = ({ port, database }) => `redis://app:dummy@${HOST}:${port}/${database}`;

const onIoredis = (from, options?) => async (address) => {
  const client = await ioredis({ ...address, account: { ...LOGIN, db: address.database, ...options } }, from);
  await new Promise((resolve) => client.db.once('ready', resolve));
  return client;
};

const onNodeRedis =
  (from, socket?, create = 'createClient') =>
  async (address) => {
    const db = (await import(from))[create]({ url: urlOf(address), socket: { ...socket } });
    await db.on('error', ignore).connect();
    return { db, close: () => (db.destroy ?? db.disconnect).call(db) };
  };

const onNodeRedisGroup = (address) =>
  nodeRedis({ ...address, account: { ...LOGIN, ...(address.database && { database: address.database }) } });

function onBun(address) {
  const db = new Bun.RedisClient(urlOf(address));
  return { db, close: () => db.close() };
}

const IOREDIS = ['ioredis', 'ioredis-5', 'ioredis-oldest'];
const NODE_REDIS = ['redis', 'redis-5', 'redis-4', 'redis-oldest'];

/** The clients of a single server, with their default settings. */
export const PLAIN_CLIENTS = [
  { title: 'a connection string', open: (address) => ({ db: urlOf(address), close: ignore }) },
  ...IOREDIS.map((from) => ({ title: from, open: onIoredis(from) })),
  ...NODE_REDIS.map((from) => ({ title: from, open: onNodeRedis(from) })),
  { title: 'a pool of redis', open: onNodeRedis('redis', {}, 'createClientPool') },
  { title: 'Bun.redis', open: onBun, isInBun: true },
];

export const REDIS_CLIENTS = [
  ...PLAIN_CLIENTS,
  ...IOREDIS.map((from) => ({
    title: `${from} without a ready check`,
    open: onIoredis(from, { enableReadyCheck: false }),
  })),
  { title: 'ioredis that gives up', open: onIoredis('ioredis', { retryStrategy: null }) },
  ...['redis', 'redis-4'].map((from) => ({
    title: `${from} that gives up`,
    open: onNodeRedis(from, { reconnectStrategy: false }),
  })),
  ...['cluster', 'sentinel'].flatMap((topology) => [
    { title: 'ioredis', topology, open: onIoredis('ioredis') },
    { title: 'redis', topology, open: onNodeRedisGroup },
  ]),
];
