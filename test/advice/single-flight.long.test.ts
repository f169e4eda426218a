import { describe, expect, it, vi } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { databaseFor, loadSample } from './guide-sample.ts';

const page = 'docs/tasks/single-flight.md';

describe.skipIf(!havePostgres())('the cache', () => {
  const start = ({ newClient, pool }, sumOrders) =>
    loadSample(
      { page, declares: 'function dailyTotal' },
      { pawl: newClient(), pool, warehouse: { sumOrders } },
    );

  it('computes a day without orders once (docs/tasks/single-flight.md)', async () => {
    const sumOrders = vi.fn(async () => null);
    const dailyTotal = await start(await databaseFor(page), sumOrders);
    expect([await dailyTotal('sunday'), await dailyTotal('sunday')]).toEqual([0, 0]);
    expect(sumOrders).toHaveBeenCalledOnce();
  });

  it('replaces what an earlier holder stores while its successor computes (docs/tasks/single-flight.md)', async () => {
    const database = await databaseFor(page);
    const operator = database.newClient();
    const sums = [];
    const sumOrders = () => new Promise((resolve) => sums.push(resolve));
    const first = (await start(database, sumOrders))('monday');
    await expect.poll(() => sums).toHaveLength(1);
    const [{ token }] = (await operator.inspect('report:monday')).holders;
    await operator.breakLock('report:monday', { token, reason: 'a pause' });
    const second = (await start(database, sumOrders))('monday');
    await expect.poll(() => sums).toHaveLength(2);
    // Only a holder that hasn't heard of its loss yet can still write, so this stands in for its write.
    await database.pool.query("INSERT INTO report VALUES ('monday', 1)");
    sums[0](1);
    sums[1](2);
    expect([await second, await database.select('SELECT total FROM report')]).toEqual([2, [2]]);
    expect([1, 2]).toContain(await first);
  });
});
