import { DatabaseSync } from 'node:sqlite';
import pg from 'pg';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { lostKey } from '../../src/core/names.ts';
import { encodeLost } from '../../src/core/records.ts';
import { EngineUnavailableError } from '../../src/errors/index.ts';
import { type OnceStore, once, onceStore, sqliteOnceStore } from '../../src/once/index.ts';
import { Bench } from '../cli/cli.ts';
import { STORES } from '../cli/operated-stores.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { BrowserPage, CHROMIUM, takePictures, waitForText } from './browser.ts';
import { client, running, until } from './setup.ts';

const bench = new Bench();
const UNKNOWN = 'is not known';

const hasTick = (page: BrowserPage) =>
  page.evaluate<boolean>(
    "getComputedStyle(document.querySelector('#attention-title'), '::before').content.includes('✓')",
  );

/** Opens the dashboard of a server that can read everything, and waits for its green tick. */
async function allClear(store: OnceStore, ...flags: string[]) {
  await once(store, 'paid', () => 1, { onCrash: 'refuse' });
  const { url, server } = await bench.serve(...flags);
  const page = await BrowserPage.open(url);
  await until(async () => (await page.text('#attention-title')) === 'Nothing needs attention');
  expect(await hasTick(page)).toBe(true);
  return { page, server };
}

describe.skipIf(CHROMIUM === undefined)(
  "the dashboard's headline (in Chromium)",
  { timeout: 120_000 },
  () => {
    it.skipIf(!havePostgres())('loses its green tick while the table of once is locked', async () => {
      const { address } = await STORES.find(({ kind }) => kind === 'Postgres').place(undefined, bench.folder);
      await using store = onceStore(address);
      const { page } = await allClear(store, '--once', address);
      const migration = new pg.Client(address);
      await migration.connect();
      onTestFinished(() => migration.end());
      await migration.query('BEGIN; LOCK TABLE pawl_once');
      await waitForText(page, '#attention-title', 'the current runs of once are not known');
      expect(await hasTick(page)).toBe(false);
      await migration.query('COMMIT');
      await until(() => hasTick(page));
    });

    it('has no green tick without the table of once, even after a restart of the server', async () => {
      await bench.run('migrate');
      using db = new DatabaseSync(bench.db, { timeout: 5000 });
      const { page } = await allClear(sqliteOnceStore(db));
      db.exec('ALTER TABLE pawl_once RENAME TO payments');
      await waitForText(page, '#attention-title', 'the runs of once can’t be read');
      expect(await hasTick(page)).toBe(false);
      const restarted = await BrowserPage.open((await bench.serve()).url);
      await waitForText(restarted, '#attention-title', 'but the runs of once are not checked');
      expect(await hasTick(restarted)).toBe(false);
      await takePictures(restarted, 'unsure');
    });

    it.for([
      ['a store that cannot hold its records', async () => (await running()).server.url],
      ['--once none', async () => (await bench.serve('--once', 'none')).url],
    ] as const)('has a green tick for the locks and jobs without once, given %s', async ([, start]) => {
      const page = await BrowserPage.open(await start());
      const title = await waitForText(page, '#attention-title', 'Nothing');
      expect([title, await hasTick(page)]).toEqual([
        'Nothing needs attention among the locks and jobs',
        true,
      ]);
      expect(await page.text('#once-note')).toContain('The runs of once are not checked');
    });

    it('loses its green tick while the server is frozen, and gets it back afterwards', async () => {
      await bench.run('migrate');
      using db = new DatabaseSync(bench.db, { timeout: 5000 });
      const { page, server } = await allClear(sqliteOnceStore(db));
      server.child.kill('SIGSTOP');
      await waitForText(page, '#attention-title', UNKNOWN);
      expect(await hasTick(page)).toBe(false);
      server.child.kill('SIGCONT');
      await until(() => hasTick(page));
    });

    it('says that the state is not known while the store is down, even after a reload', async () => {
      const { server, engine } = await running();
      const page = await BrowserPage.open(server.url);
      await waitForText(page, '#attention-title', 'Nothing needs attention');
      vi.spyOn(engine, 'list').mockRejectedValue(new EngineUnavailableError('down', 'definite'));
      await waitForText(page, '#attention-title', UNKNOWN);
      await waitForText(await BrowserPage.open(server.url), '#attention-title', UNKNOWN);
    });

    it('puts a lease that expired 8 minutes ago below a long queue, and not as a danger', async () => {
      const { server, engine } = await running();
      const pawl = await client(server.url);
      const atMs = Date.now() - 8 * 60_000;
      const owner = { host: 'killed', pid: '7' };
      const value = encodeLost({ token: 1n, slot: 0, owner, sinceMs: atMs, atMs, by: null, reason: null });
      const puts = [{ key: lostKey('exports', 1n, 0, 'expired'), value }];
      await engine.commit([{ conditions: [], alive: [], puts, deletes: [], messages: [] }]);
      await pawl.acquire('exports');
      for (let i = 0; i < 100; i += 1) pawl.acquire('exports').catch(() => {});
      for (const [hash, list] of [
        ['all', '#reasons'],
        ['lock=exports', '#warnings'],
      ]) {
        const page = await BrowserPage.open(`${server.url}/#${hash}`);
        const text = await waitForText(page, list, '100 waiters', 'killed');
        expect(text).toMatch(/100 waiters.*killed.*has probably ended/s);
        expect(text).not.toContain('running twice');
      }
    });
  },
);
