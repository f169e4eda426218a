/** Runs `onceStore` on servers that are slow but alive. No timeout may expire there. */

import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { createConnection } from 'mysql2/promise';
import { once, onceStore } from 'pawl/fences/once';
import { Pool } from 'pg';
import { describe, expect, it, vi } from 'vitest';
import { SQL_LIMITS } from '../../src/once/own/connections.ts';
import { HOST } from '../libraries/databases/database.ts';
import { relayTo } from '../libraries/databases/relay.ts';
import { requireAbsentStandby } from '../support/servers/absent-standby.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';

const STALL_MS = 15_000;
/** With this latency, the last calls of a burst wait several seconds for a connection, however fast the machine is. */
const BURST = { payments: 1000, latencyMs: 20 };

/** `stall` makes all writes wait, and returns a function that lets them continue. */
const DATABASES = [
  {
    kind: 'Postgres',
    have: havePostgres,
    newServer: () => new PostgresServer(['fsync = off']),
    // A server without TLS would see each connection twice.
    urlAt: (port) => `postgres://postgres@${HOST}:${port}/postgres?sslmode=disable`,
    async stall(url: string) {
      const admin = new Pool({ connectionString: url });
      await requireAbsentStandby(admin, true);
      return () => requireAbsentStandby(admin, false).finally(() => admin.end());
    },
  },
  {
    kind: 'MySQL',
    have: haveMysql,
    newServer: () => new MysqlServer(['--skip-log-bin', '--innodb-flush-method=nosync']),
    urlAt: (port) => `mysql://root@${HOST}:${port}/test`,
    async stall(url: string) {
      const admin = await createConnection(url);
      await admin.query('FLUSH TABLES WITH READ LOCK');
      return () => admin.end();
    },
  },
];

const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, i) => `${prefix}-${i}`);

for (const { kind, have, newServer, urlAt, stall } of DATABASES) {
  describe.skipIf(!have()).concurrent(`once on the manual's pool for ${kind}`, { timeout: 600_000 }, () => {
    async function setUp(cleanup: AsyncDisposableStack, latencyMs: number) {
      const server = cleanup.adopt(newServer(), (each) => each.stop());
      await server.start();
      const relay = cleanup.adopt(await relayTo(server.port), (each) => void each.close());
      const onConnection = vi.fn((client) => {
        const upstream = connect({ host: HOST, port: server.port, noDelay: true }).on('error', () =>
          client.end(),
        );
        client.on('close', () => upstream.destroy()).pipe(upstream);
        upstream.on('data', (data) => setTimeout(() => client.write(data), latencyMs));
      });
      relay.divert(onConnection);
      const store = onceStore(urlAt(relay.port));
      cleanup.defer(() => store.close());
      await store.unfinished();

      const charged: string[] = [];
      /** Each payment results in its key, or in the code of its error. */
      function payAll(keys: string[], providerResponse?: Promise<unknown>) {
        async function charge({ key }) {
          charged.push(key);
          await providerResponse;
          return key;
        }
        return Promise.all(
          keys.map((key) =>
            once(store, key, charge, { onCrash: 'refuse', onUnrecorded() {} }).catch(({ code }) => code),
          ),
        );
      }
      return { url: urlAt(server.port), onConnection, charged, payAll };
    }

    it('O2: charges and records each payment through a stall of 15 seconds, without extra connections (docs/tasks/once.md)', async () => {
      await using cleanup = new AsyncDisposableStack();
      const { url, onConnection, charged, payAll } = await setUp(cleanup, 0);
      const [ending, starting] = [keysOf('ending', 3), keysOf('starting', 25)];
      const provider = Promise.withResolvers();
      const endingResults = payAll(ending, provider.promise);
      await vi.waitUntil(() => charged.length === ending.length, 60_000);

      const resume = await stall(url);
      onConnection.mockClear();
      provider.resolve();
      const startingResults = payAll(starting);
      await sleep(STALL_MS);
      const chargedBeforeResume = charged.toSorted();
      await resume();

      const keys = [...ending, ...starting];
      expect([...(await endingResults), ...(await startingResults)]).toEqual(keys);
      expect(chargedBeforeResume).toEqual(ending);
      expect(onConnection.mock.calls.length).toBeLessThanOrEqual(SQL_LIMITS.connections);
      expect(await payAll(keys)).toEqual(keys);
      expect(charged.toSorted()).toEqual(keys.toSorted());
    });

    it('O2: charges each payment of a burst that has to queue for connections', async () => {
      await using cleanup = new AsyncDisposableStack();
      const { charged, payAll } = await setUp(cleanup, BURST.latencyMs);
      const keys = keysOf('order', BURST.payments);
      expect(await payAll(keys)).toEqual(keys);
      expect(charged.toSorted()).toEqual(keys.toSorted());
    });
  });
}
