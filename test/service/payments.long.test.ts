/** Runs the service of the manual together with its samples for payments, and interrupts them during a charge. */
import { mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { Pool } from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Outside } from '../guides/outside.ts';
import { blocksOf } from '../guides/scene.ts';
import { relayTo } from '../libraries/databases/relay.ts';
import { assemble } from '../samples/assemble.ts';
import { client } from '../server/setup.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { freePort, saveProgram } from '../support/servers/server-tools.ts';
import { startLogging } from './process.ts';

const PAYMENTS = `import { openPool, outside } from '../guides/instance.ts';
  import { onceStore } from 'pawl/fences/once';
  const pool = openPool();
  const payments = { charge: () => outside('charge').then(() => ({ id: 'ch_1' })) };
  const store = onceStore(process.env.DATABASE_URL);
  // sample: function chargeAtMostOnce
`;
const RESERVATIONS = `// sample: async function buySeat
  // sample: async function settleReservations
`;
const SERVICE = `console.error = (message) => logger.error(message);
  const sendReport = () => {};
  const publishNextBatch = () => {};
  async function debit(lease, id) {
    const query = (text) => lease.transaction(pool, (tx) => tx.query(text, [id]));
    if ((await query('SELECT balance FROM wallet WHERE id = $1')).rows[0].balance < 100) return;
    await outside('payout');
    await query('UPDATE wallet SET balance = 0 WHERE id = $1');
  }
  // sample: Fastify(
`;
const ROUTES = `app.post('/seat', () => buySeat(1, 'a'));
  app.post('/settle', async () => {
    await pool.query("INSERT INTO booking (seat, buyer, reserved_at) SELECT generate_series(1, 3), 'a', '2000-01-01'");
    await pawl.oncePer('settle', { exactly: 1 }, settleReservations);
  });
  app.post('/order', () => pawl.withLock('order:7', { maxHoldMs: 600_000, ttlMs: 60_000 }, () => chargeAtMostOnce({ id: 7 })));
`;

/** Starts the service, sends it a request, and returns when that is waiting for the payment provider. */
async function startCharge(path: string, edit = (program: string) => program) {
  const [database, outside, port] = [new PostgresDatabase(), new Outside(), await freePort()];
  await database.create();
  const [pool, relay] = [new Pool({ connectionString: database.url }), await relayTo(database.port)];
  const folder = mkdtempSync(join(import.meta.dirname, '../.snippets-'));
  onTestFinished(async () => {
    outside.stop();
    relay.close();
    rmSync(folder, { recursive: true });
    await pool.end();
  });
  await pool.query(
    `${blocksOf('docs/tasks/reservations.md', 'sql')} CREATE TABLE wallet AS SELECT 42 AS id, 100 AS balance`,
  );
  // The last change is the one that the guide for payments asks for.
  const service = assemble(SERVICE, 'docs/deploy/service.md')
    .replace('await app.listen({', `${ROUTES} $&`)
    .replace('await pool.end();', '$& await store.close();');
  const payments =
    assemble(PAYMENTS, 'docs/reference/once.md') + assemble(RESERVATIONS, 'docs/tasks/reservations.md');
  saveProgram(join(folder, 'main.js'), edit(payments + service));
  const instance = startLogging([join(folder, 'main.js')], {
    DATABASE_URL: database.url.replace(`:${database.port}`, `:${relay.port}`),
    OUTSIDE_URL: await outside.start(),
    HOST: '127.0.0.1',
    PORT: String(port),
  });
  const pawl = await client(database.url);
  const leaders = async () => (await pawl.inspect('outbox')).holders;
  await expect.poll(leaders, { timeout: 60_000 }).toHaveLength(1);
  outside.set('hangs');
  const statuses: number[] = [];
  const post = (to: string) =>
    request(`http://127.0.0.1:${port}${to}`, { method: 'POST', agent: false })
      .on('response', (response) => statuses.push(response.resume().statusCode))
      .on('error', () => {})
      .end();
  const customer = post(path);
  await expect.poll(() => outside.calls).toHaveLength(1);
  const booking = async () => (await pool.query('TABLE booking')).rows[0];
  return { ...instance, outside, relay, pawl, leaders, post, customer, statuses, booking };
}

describe.skipIf(!havePostgres())('a service that takes payments', { timeout: 180_000 }, () => {
  it("S2: pays out once if requests spell a wallet's ID differently (docs/deploy/service.md)", async () => {
    const { post, outside, statuses } = await startCharge('/wallets/42');
    for (const id of ['042', '+42', '42%20', '42%0A']) post(`/wallets/${id}`);
    await expect.poll(() => statuses.length + outside.calls.length).toBe(5);
    expect(outside.calls).toHaveLength(1);
    outside.set('works');
    await expect.poll(() => statuses).toEqual([404, 404, 404, 404, 204]);
  });

  it.each(['waits', 'has hung up'])(
    'C8: confirms a purchase in a shutdown if the customer %s (docs/tasks/once.md, docs/tasks/reservations.md, docs/deploy/service.md)',
    async (state) => {
      const { child, customer, leaders, outside, exitCode, booking } = await startCharge('/seat');
      if (state === 'has hung up') customer.destroy();
      child.kill('SIGTERM');
      await expect.poll(leaders).toEqual([]);
      outside.set('works');
      expect(await exitCode).toBe(0);
      expect(await booking()).toMatchObject({ charge_id: 'ch_1' });
    },
  );

  it('C8: the job for reservations starts no further charge in a shutdown (docs/tasks/reservations.md)', async () => {
    const { child, leaders, outside, exitCode } = await startCharge('/settle');
    child.kill('SIGTERM');
    await expect.poll(leaders).toEqual([]);
    outside.set('works');
    expect([await exitCode, outside.calls.length]).toEqual([0, 1]);
  });

  it('O7: records a result after an outage during the drain (docs/reference/once.md)', async () => {
    const { child, leaders, relay, outside, lines, statuses } = await startCharge('/order');
    child.kill('SIGTERM');
    await expect.poll(leaders).toEqual([]);
    const reopen = relay.close();
    outside.set('works');
    await expect.poll(() => lines.some(({ msg }) => msg.includes('not recorded yet'))).toBe(true);
    await reopen();
    await expect.poll(() => statuses).toEqual([200]);
  });

  it('O1: lets a double click wait for the first charge (docs/tasks/once.md, docs/tasks/reservations.md)', async () => {
    const { post, pawl, booking, outside, statuses } = await startCharge('/seat');
    post('/seat');
    await expect.poll(async () => (await pawl.inspect(`booking:${(await booking()).id}`)).waiting).toBe(1);
    outside.set('works');
    await expect.poll(() => statuses).toEqual([200, 200]);
    expect(outside.calls).toHaveLength(1);
  });

  it("O3: confirms a purchase that loses its booking's lock during the charge (docs/tasks/reservations.md)", async () => {
    const { pawl, booking, outside, statuses, lines } = await startCharge('/seat');
    const name = `booking:${(await booking()).id}`;
    await pawl.breakLock(name, { token: (await pawl.inspect(name)).holders[0].token, reason: 'test' });
    await expect.poll(() => lines.map(({ event }) => event)).toContain('leaseLost');
    outside.set('works');
    await expect.poll(() => statuses).toEqual([200]);
    expect(await booking()).toMatchObject({ charge_id: 'ch_1' });
  });

  it('O7: logs the result and exits if the database is silent in a shutdown (docs/reference/once.md, docs/deploy/service.md)', async () => {
    const shorten = (program) => program.replace('25_000', '9000').replace('28_000', '12_000');
    const { child, relay, outside, exitCode, lines } = await startCharge('/order', shorten);
    relay.silence();
    child.kill('SIGTERM');
    outside.set('works');
    expect(await exitCode).toBe(1);
    expect(lines.map(({ msg }) => msg)).toContain(
      'The result of charge-order-7 is not recorded yet: {"id":"ch_1"}',
    );
  });
});
