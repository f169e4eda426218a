import assert from 'node:assert/strict';
import { postgresFence } from 'pawl/fences/postgres';
import { Pool } from 'pg';
import { PostgresServer } from '../../support/servers/postgres-server.ts';
import { eventually } from '../eventually.ts';
import type { Scene } from '../namespace.ts';

/** A holder vanishes while Postgres sends it a large result. Its transaction isn't idle, so the idle timeout doesn't end it. */
export default async function vanishedHolder(
  { network, keep }: Scene,
  { settings }: { settings: string[] },
): Promise<void> {
  const server = keep(new PostgresServer(settings));
  await server.start();
  const openPool = () =>
    new Pool({ host: '127.0.0.1', port: server.port, user: 'postgres' }).on('error', () => {});
  const [holder, next, fence] = [openPool(), openPool(), postgresFence()];

  const vanished = Promise.withResolvers<void>();
  void fence.transaction(holder, 'report', 1n, async (tx) => {
    tx.connection.stream.once('data', () => {
      network.dropConnectionsTo(server.port);
      vanished.resolve();
    });
    await tx.query("SELECT repeat('x', 1000) FROM generate_series(1, 100000)");
  });
  await vanished.promise;
  await eventually(async () => {
    const { rowCount } = await next.query("SELECT FROM pg_stat_activity WHERE wait_event = 'ClientWrite'");
    assert.equal(rowCount, 1);
  });
  await eventually(() => fence.transaction(next, 'report', 2n, (tx) => tx.query('SELECT 1')));
}
