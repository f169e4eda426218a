import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'pawl';
import pg from 'pg';

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const pawl = await connect(pool);
const stop = new AbortController();
for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => stop.abort());

/** Stands for a long connection, such as one to a mailbox. It yields the positions of the new messages until `signal` aborts. */
async function* messagesAfter(position, signal) {
  for (let next = position + 1; await sleep(500, true, { signal }).catch(() => false); next += 1) yield next;
}

async function follow(lease, account) {
  // Read through the fence too: from now on, it refuses the writes of earlier owners.
  const { rows } = await lease.transaction(pool, (tx) =>
    tx.query('SELECT position FROM account WHERE name = $1', [account]),
  );
  if (rows.length === 0) return;
  console.log(`connected ${account}`);
  for await (const position of messagesAfter(rows[0].position, lease.finishRequested)) {
    await lease.transaction(pool, async (tx) => {
      await tx.query('INSERT INTO message VALUES ($1, $2)', [account, position]);
      await tx.query('UPDATE account SET position = $2 WHERE name = $1', [account, position]);
    });
  }
  console.log(`disconnected ${account}`);
}

await pawl.spread(
  'accounts',
  {
    shards: async () => (await pool.query('SELECT name FROM account')).rows.map(({ name }) => name),
    signal: stop.signal,
    ttlMs: 5000,
    owner: { replica: process.env.REPLICA ?? 'unnamed' },
    onError: (error, account) => console.error(`${account ?? 'the group'}: ${error.message}`),
  },
  follow,
);
await pawl.close();
await pool.end();
