import { connect } from 'pawl';
import { once, onceStore } from 'pawl/fences/once';

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Each returns a fenced write, and a function that closes the client. */
const FENCES = {
  async postgres(address) {
    const pool = new (await import('pg')).default.Pool({ connectionString: address });
    return [(lease) => lease.transaction(pool, (tx) => tx.query('SELECT 1')), () => pool.end()];
  },
  async mysql(address) {
    const pool = (await import('mysql2/promise')).createPool({ uri: address, disableEval: true });
    return [(lease) => lease.transaction(pool, (tx) => tx.query('SELECT 1')), () => pool.end()];
  },
  async mongodb(address, name) {
    const client = new (await import('mongodb')).MongoClient(address);
    const insert = (session) => client.db().collection(name).insertOne({}, { session });
    return [(lease) => lease.transaction(client, insert), () => client.close()];
  },
  async redis(address, name) {
    const redis = new (await import('ioredis')).default(address);
    return [(lease) => lease.transaction(redis, async () => [['SET', name, 1]]), () => redis.quit()];
  },
  async file(file) {
    (await import('node:fs')).writeFileSync(file, 'before');
    return [(lease) => lease.writeFile(file, `${lease.token}`), () => {}];
  },
  async memory(_, name) {
    const fence = new (await import('pawl/fences')).Fence(name);
    return [async (lease) => fence.raise(lease), () => {}];
  },
};

export const pay = (store, key, operation) => once(store, key, operation, { onCrash: 'refuse' });

/** Makes ten payments concurrently, and repeats them. @returns whether each ran once */
async function paysOnce(address) {
  await using store = onceStore(address);
  const keys = Array.from({ length: 10 }, () => `charge:${crypto.randomUUID()}`);
  let runs = 0;
  const payAll = () => Promise.all(keys.map((key) => pay(store, key, () => ++runs)));
  const [first, again] = [await payAll(), await payAll()];
  return runs === keys.length && `${first}` === `${again}`;
}

/** Takes locks in a store, and writes through the fence of that database, or of a file. @returns what happened */
export async function use(address, file) {
  const name = `lock-${crypto.randomUUID()}`;
  const [one, other] = [await connect(address), await connect(address)];
  const [write, close] = await (FENCES[file ? 'file' : address.split(':')[0]] ?? FENCES.memory)(
    file ?? address,
    name,
  );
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

  const ticks = [];
  for (const pawl of [one, other])
    pawl.every(`job-${name}`, 1000, (_, tick) => ticks.push(+tick), { onCrash: 'skip' });
  while (ticks.length < 2) await sleep(50);
  said.scheduled = ticks[1] > ticks[0];

  if (/^(postgres|mysql|mongodb):/.test(address)) said.paidOnce = await paysOnce(address);

  await Promise.all([one.close(), other.close(), close()]);
  return said;
}
