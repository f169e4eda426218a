import { setTimeout as sleep } from 'node:timers/promises';
import { createPawl } from 'pawl';
import pg from 'pg';

const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  keepAlive: true,
  keepAliveInitialDelayMillis: 10_000,
});
pool.on('error', (error) => console.error(error.message));
const pawl = createPawl(pool, {
  log: (entry) => console.log(JSON.stringify(entry)),
  defaults: { ttlMs: 5000, owner: { replica: process.env.REPLICA ?? 'unnamed' } },
});
// The drain asks each work to finish, and `spread` then resolves.
for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => pawl.close());

/** Stands for a long connection, such as one to a mailbox. It yields the positions of the new messages until `signal` aborts. */
async function* messagesAfter(position, signal) {
  for (let next = position + 1; await sleep(500, true, { signal }).catch(() => false); next += 1) yield next;
}

async function follow(lease, account) {
  // Read through the fence too: from now on, it refuses the writes of earlier owners.
  const { rows } = await lease.transaction(pool, (tx) =>
    tx.query('SELECT position FROM account WHERE name = $1', [account]),
  );
  // A request to finish may have come during that read.
  if (rows.length === 0 || lease.finishRequested.aborted) return;
  console.log(`connected ${account}`);
  for await (const position of messagesAfter(rows[0].position, lease.finishRequested)) {
    await lease.transaction(pool, async (tx) => {
      await tx.query('INSERT INTO message VALUES ($1, $2)', [account, position]);
      await tx.query('UPDATE account SET position = $2 WHERE name = $1', [account, position]);
    });
  }
  console.log(`disconnected ${account}`);
}

const shards = async () => (await pool.query('SELECT name FROM account')).rows.map(({ name }) => name);
await pawl.spread('accounts', { shards }, follow);
await pawl.close();
await pool.end();
