import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { createPawl, isPawlError, type Lease } from 'pawl';
import { Pool } from 'pg';
import { PostgresServer } from '../../support/servers/postgres-server.ts';
import { eventually } from '../eventually.ts';
import type { Scene } from '../namespace.ts';

const PARTITION_MS = 30_000;

/** Three clients increment a counter. Postgres is cut off between one holder's read and its write, for longer than the TTL. */
export default async function partition({ network, keep }: Scene): Promise<void> {
  const server = keep(new PostgresServer());
  await server.start();
  const openPool = () =>
    new Pool({ host: '127.0.0.1', port: server.port, user: 'postgres' }).on('error', () => {});
  await openPool().query('CREATE TABLE counter AS SELECT 0 AS n; CREATE TABLE history (n int)');

  const confirmed: number[] = [];
  let hasCut = false;
  let isHealed = false;
  let staleError: unknown;

  async function increment(pool: Pool, lease: Lease): Promise<void> {
    const { rows } = await lease.transaction(pool, (tx) => tx.query('SELECT n + 1 AS n FROM counter'));
    const write = async () => {
      await lease.transaction(pool, async (tx) => {
        await tx.query('UPDATE counter SET n = $1', [rows[0].n]);
        await tx.query('INSERT INTO history VALUES ($1)', [rows[0].n]);
      });
      confirmed.push(rows[0].n);
    };
    if (hasCut || confirmed.length < 10) return write();
    hasCut = true;
    network.silence(server.port);
    // TCP keeps resending this write, so it reaches Postgres long after the lease has expired.
    const delayed = write().catch(rethrowUnlessPawlError);
    await sleep(PARTITION_MS);
    network.heal();
    isHealed = true;
    await delayed;
    await eventually(() => assert.ok(confirmed.some((n) => n > rows[0].n)));
    staleError = await write().catch((error) => error);
  }

  async function runClient(): Promise<void> {
    const pool = openPool();
    const pawl = createPawl(pool);
    for (let afterHealing = 0; afterHealing < 10; await sleep(20)) {
      try {
        await pawl.withLock('counter', { fenced: true, waitMs: 15_000 }, (lease) => increment(pool, lease));
        if (isHealed) afterHealing += 1;
      } catch (error) {
        rethrowUnlessPawlError(error);
      }
    }
  }

  await Promise.all([runClient(), runClient(), runClient()]);
  assert.equal(isPawlError(staleError) && staleError.code, 'PAWL_STALE_TOKEN');
  // A lost update would show as the same number twice.
  const { rows } = await openPool().query(
    'SELECT n, ARRAY(SELECT n FROM history ORDER BY n) AS history FROM counter',
  );
  const [{ n: total, history }] = rows;
  assert.deepEqual(
    history,
    Array.from({ length: total }, (_, i) => i + 1),
  );
  assert.equal(new Set(confirmed).size, confirmed.length);
  assert.ok(confirmed.every((n) => n <= total));
}

function rethrowUnlessPawlError(error: unknown): void {
  if (!isPawlError(error)) throw error;
}
