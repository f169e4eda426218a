import { setTimeout as sleep } from 'node:timers/promises';
import { vi } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { slowResponses } from './databases/slow-responses.ts';

export const TIMEOUT_MS = 1500;
export const limit = { query_timeout: TIMEOUT_MS };
export const inUrl =
  (open, parameter = `query_timeout=${TIMEOUT_MS}`) =>
  (address) =>
    open({ ...address, url: `${address.url}?${parameter}` });
export const inOptions = (open, options) => (address) => open({ ...address, options });

/** On a busy machine, any statement can exceed the timeout. */
export const eventually = (expect, call) => expect.poll(() => call().then(() => true)).toBe(true);

/** A client that reaches a new database through {@link slowResponses}. */
export async function behindProxy({ expect, onTestFinished }, deployment, open) {
  const database = await (await deployment.reserve())();
  const proxy = await slowResponses(database.server);
  const address = await database.address({ proxyPort: proxy.port });
  // Some libraries send statements while they connect, and those can time out while other tests load their modules.
  const client = await vi.waitFor(() => open(address), { timeout: 120_000 });
  const pawl = await connect(memoryEngine());
  onTestFinished(async () => {
    // MikroORM 7.2 never gets a connection back after a failed BEGIN, and waits for it when it closes.
    await Promise.race([client.close(), sleep(2000)]);
    proxy.close();
    await Promise.all([pawl.close(), database.stop()]);
  });
  // The idle limit would otherwise end a transaction that was left open.
  const lease = await pawl.acquire('invoice', { ttlMs: 600_000 });
  const transaction = (callback) => lease.transaction(client.db, callback, { maxIdleMs: 600_000 });
  await eventually(expect, () => transaction(() => {}));
  await eventually(expect, () => transaction(() => {}));
  return {
    client,
    proxy,
    transaction,
    /** A write that joined an open transaction would stay invisible, and the next transaction would commit that one. */
    async expectNothingOpen(totals) {
      await eventually(expect, async () => client.run(client.db, 'UPDATE invoice SET total = total | 1'));
      expect(totals).toContain((await database.value()) - 1);
      await eventually(expect, () => transaction(() => {}));
      expect(totals).toContain((await database.value()) - 1);
    },
  };
}
