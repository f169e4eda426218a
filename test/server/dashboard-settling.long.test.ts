import { writeFileSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { once, onceStore, sqliteOnceStore } from '../../src/once/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { Bench } from '../cli/cli.ts';
import { STORES } from '../cli/operated-stores.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { BrowserPage, CHROMIUM, takePictures, waitForText } from './browser.ts';
import { ask, client, running, until } from './setup.ts';

const bench = new Bench();
const serve = (...flags: string[]) => bench.serve('--once', bench.path('app.db'), ...flags);
const fail = (store, key: string, error = 'timeout') =>
  once(store, key, () => Promise.reject(new Error(error)), { onCrash: 'refuse' }).catch(() => {});

function records() {
  const db = new DatabaseSync(bench.path('app.db'), { timeout: 5000 });
  onTestFinished(() => db.close());
  return sqliteOnceStore(db);
}

function hang(store, key: string) {
  const note = { startedAtMs: Date.now() - 3_700_000, isRenewed: true };
  return store.begin(key, 'r1', { runMs: 600_000, takeOver: false, note });
}

async function openOnceTab(url: string): Promise<BrowserPage> {
  const page = await BrowserPage.open(`${url}/#view=once`);
  await waitForText(page, '#once-rows', 'Settle');
  return page;
}

async function settleAsNotHappened(page: BrowserPage, key: string): Promise<void> {
  await page.click(`.settle[data-once-key="${key}"]`);
  await page.click('#settle-did-not');
  await page.enter('#settle-by', 'anna');
  await page.click('#settle-submit');
}

/** Lets the next action reach `url`, but drops its response. */
async function loseNextResponse(page: BrowserPage, url: string): Promise<void> {
  const body = await page.evaluate<string>(`new Promise((resolve) => {
    const original = fetch;
    window.fetch = (path, request) => {
      if (request.method !== 'POST') return original(path, request);
      window.fetch = original;
      resolve(request.body);
      return Promise.reject(new TypeError('Failed to fetch'));
    };
  })`);
  await ask(url, 'POST', '/v1/once/settle', JSON.parse(body));
}

describe.skipIf(CHROMIUM === undefined)(
  'settling a run in the dashboard (in Chromium)',
  { timeout: 120_000 },
  () => {
    it.each([
      ['the same server', 'Recorded that “charge” did not happen'],
      ['another server', 'your earlier attempt has probably settled it'],
    ])(
      'says that the run is settled when a retry after a lost response reaches %s',
      async (which, message) => {
        await fail(records(), 'charge');
        const { url } = await serve();
        const page = await openOnceTab(url);
        const settled = loseNextResponse(page, which === 'the same server' ? url : (await serve()).url);
        await settleAsNotHappened(page, 'charge');
        await settled;
        await waitForText(page, '#settle-problem', 'It is safe to try again');
        await page.click('#settle-submit');
        await waitForText(page, '#once-outcome', message);
      },
    );

    it('says how a colleague has settled the run', async () => {
      const store = records();
      await fail(store, 'charge');
      const [{ run }] = await store.list();
      const { url } = await serve();
      const page = await openOnceTab(url);
      await page.click('.settle');
      await ask(url, 'POST', '/v1/once/settle', { key: 'charge', run, happened: true, valueJson: '1' });
      await page.click('#settle-did-not');
      await page.enter('#settle-by', 'anna');
      await page.click('#settle-submit');
      await waitForText(page, '#settle-problem', 'has already been settled: it happened.');
    });

    it.skipIf(!havePostgres())(
      'warns that a canceled attempt can still take effect, and later says that it has',
      async () => {
        const { address } = await STORES.find(({ kind }) => kind === 'Postgres').place(
          undefined,
          bench.folder,
        );
        await using store = onceStore(address);
        await fail(store, 'charge');
        const page = await openOnceTab((await bench.serve('--once', address)).url);
        const migration = new pg.Client(address);
        await migration.connect();
        onTestFinished(() => migration.end());
        await migration.query('BEGIN; LOCK TABLE pawl_once');
        await settleAsNotHappened(page, 'charge');
        await waitForText(page, '#settle-problem', 'can still take effect');
        await page.click('#settle-not');
        await waitForText(page, '#once-outcome', 'can still take effect');
        await migration.query('COMMIT');
        await waitForText(page, '#once-outcome', 'Recorded that “charge” did not happen');
      },
    );

    it('removes its message when the key has a new unknown outcome', async () => {
      const store = records();
      await fail(store, 'charge');
      const page = await openOnceTab((await serve()).url);
      await settleAsNotHappened(page, 'charge');
      await waitForText(page, '#once-outcome', 'did not happen');
      await fail(store, 'charge', 'the retry');
      await waitForText(page, '#once-rows', 'the retry');
      expect(await page.text('#once-outcome')).toBe('');
    });

    it('keeps its place in a long list, with the message in view and the next page one key away', async () => {
      const store = records();
      for (let i = 0; i < 60; i += 1) await fail(store, `charge-${i}`);
      const page = await openOnceTab((await serve()).url);
      await page.evaluate('document.querySelector(\'[data-once-key="charge-40"]\').focus()');
      await settleAsNotHappened(page, 'charge-40');
      await waitForText(page, '#once-outcome', 'charge-40');
      const [scrolled, top] = await page.evaluate<number[]>(
        "[scrollY, document.querySelector('#once-outcome').getBoundingClientRect().top]",
      );
      expect([scrolled > 500, top]).toEqual([true, 0]);
      await page.press('Tab');
      expect(await page.evaluate('document.activeElement.textContent')).toBe('Next');
      await takePictures(page, 'settled');
    });
  },
);

describe.skipIf(CHROMIUM === undefined)('finding things in the dashboard (in Chromium)', () => {
  it("finds a long error by the text that it shows, and leaves room for the run's state on a phone", async () => {
    const store = records();
    await fail(store, 'charge', `The card was declined:\n  ${'no funds, '.repeat(100)}`);
    await fail(store, 'other');
    const page = await openOnceTab((await serve()).url);
    await page.enter('#find-run', (await page.text('#once-rows .error')).slice(0, 50));
    await waitForText(page, '#once-count', '1 run ');
    await page.resize(320);
    expect(await page.evaluate("document.querySelector('#once-rows .name').offsetHeight")).toBeLessThan(150);
  });

  it('names a hanging operation, and links to it behind a page of unknown outcomes', async () => {
    const store = records();
    for (let i = 0; i < 50; i += 1) await fail(store, `charge-${i}`);
    await hang(store, 'export-7');
    const page = await BrowserPage.open((await serve()).url);
    await waitForText(page, '[data-key="once hanging"]', 'export-7');
    await page.click('[data-key="once hanging"] a');
    await waitForText(page, '#once-rows', 'export-7');
  });

  it('names the permission that a reader lacks, instead of giving advice that needs it', async () => {
    await hang(records(), 'export-7');
    await (await client(bench.db)).acquire('import');
    const viewer = {
      name: 'viewer',
      sha256: hashToken('viewer'),
      permissions: [{ prefix: '', rights: ['read'] }],
    };
    writeFileSync(bench.path('auth.json'), JSON.stringify([viewer]));
    const page = await BrowserPage.open((await serve('--auth', bench.path('auth.json'))).url);
    await waitForText(page, '#authentication', 'Enter an access token');
    await page.enter('#token', 'viewer');
    await page.click('#authentication button');
    expect(await waitForText(page, '#reasons', 'You need the break permission')).not.toMatch(
      /export-7|You can/,
    );
    await page.click('#rows a');
    await waitForText(page, '#holders', 'You need the break permission');
  });

  it("doesn't promise to retry a name that is too long, and recovers on another page", async () => {
    const page = await BrowserPage.open(`${(await running()).server.url}/#lock=${'x'.repeat(513)}`);
    expect(await waitForText(page, '#trouble', '512 bytes')).not.toContain('Retrying');
    await page.click('#leave');
    await until(async () => (await page.text('#trouble')) === '');
  });
});
