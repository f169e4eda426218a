/** One replica of `single-use.long.test.ts`. For each message, 50 callers ask for the access token of an account. */
import pg from 'pg';
import { connect } from '../../src/index.ts';
import { postgresOnceStore } from '../../src/once/index.ts';

const [url, provider] = process.argv.slice(2);
const pool = new pg.Pool({ connectionString: url, max: 2 });
const pawl = await connect(pool);
const store = postgresOnceStore(pool);

process.on('message', async ({ account, fault }) => {
  const row = async () =>
    (await pool.query('SELECT * FROM credential WHERE account = $1', [account])).rows[0];
  const suffer = (signal) =>
    new Promise((resolve) => process.send(signal, () => resolve(process.kill(process.pid, signal))));
  const settings = {
    ttlMs: 1500,
    read: async () => (await row()).access,
    singleUse: {
      store,
      async input() {
        if (fault === 'killed') await suffer('SIGKILL');
        return (await row()).refresh;
      },
    },
    async compute(refresh) {
      const access = await (await fetch(`${provider}/${refresh}`)).text();
      if (fault === 'paused') await suffer('SIGSTOP');
      await pool.query("UPDATE credential SET access = $1, refresh = 'next' WHERE refresh = $2", [
        access,
        refresh,
      ]);
      return access;
    },
  };
  const calls = Array.from({ length: 50 }, () => pawl.singleFlight(account, settings).catch(String));
  process.send(await Promise.all(calls));
});
process.on('disconnect', () => process.exit());
process.send('ready');
