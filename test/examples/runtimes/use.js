/*
 * Takes locks in the store at the first argument, writes through the fence of that database, and prints what happened as JSON.
 * A second argument is the path of a file to write through its fence instead.
 */
import { connect } from 'pawl';

const [address, file] = process.argv.slice(2);
const name = `lock-${crypto.randomUUID()}`;
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

const FENCES = {
  async postgres() {
    const pool = new (await import('pg')).default.Pool({ connectionString: address });
    return [(lease) => lease.transaction(pool, (tx) => tx.query('SELECT 1')), () => pool.end()];
  },
  async mysql() {
    const pool = (await import('mysql2/promise')).createPool(address);
    return [(lease) => lease.transaction(pool, (tx) => tx.query('SELECT 1')), () => pool.end()];
  },
  async mongodb() {
    const client = new (await import('mongodb')).MongoClient(address);
    const insert = (session) => client.db().collection(name).insertOne({}, { session });
    return [(lease) => lease.transaction(client, insert), () => client.close()];
  },
  async redis() {
    const redis = new (await import('ioredis')).default(address);
    return [(lease) => lease.transaction(redis, async () => [['SET', name, 1]]), () => redis.quit()];
  },
  async file() {
    (await import('node:fs')).writeFileSync(file, 'before');
    return [(lease) => lease.writeFile(file, `${lease.token}`), () => {}];
  },
  async memory() {
    const fence = new (await import('pawl/fences')).Fence(name);
    return [async (lease) => fence.raise(lease), () => {}];
  },
};

const [one, other] = [await connect(address), await connect(address)];
const [write, close] = await (FENCES[file ? 'file' : address.split(':')[0]] ?? FENCES.memory)();
const said = {};

let next;
const first = await one.withLock(name, { ttlMs: 6000 }, async (lease) => {
  next = other.withLock(name, ({ token }) => token);
  said.reentered = await one.withLock(name, { reentrant: true }, (inner) => inner.token === lease.token);
  // Only a renewal lets the remaining time grow by more than the clocks can differ.
  for (let leastMs = lease.remainingMs; lease.remainingMs < leastMs + 500; await sleep(50))
    leastMs = Math.min(leastMs, lease.remainingMs);
  said.renewed = lease.held;
  return lease.token;
});
said.handedOver = (await next) > first;

said.lateWrite = await one
  .withLock(name, { fenced: true }, async (lease) => {
    await write(lease);
    await other.breakLock(name, { token: lease.token, reason: 'a test' });
    await other.withLock(name, write);
    await write(lease);
  })
  .catch((error) => (error.code === 'PAWL_STALE_TOKEN' ? error.name : error.stack));

await Promise.all([one.close(), other.close(), close()]);
console.log(JSON.stringify(said));
