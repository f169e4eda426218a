import { spawn } from 'node:child_process';
import { once as nextEvent } from 'node:events';
import { writeFileSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { once, onceStore, sqliteOnceStore } from '../../src/once/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { Bench } from '../cli/cli.ts';
import { STORES } from '../cli/operated-stores.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { BrowserPage, CHROMIUM, takePictures, waitForText } from './browser.ts';
import { ask } from './setup.ts';

const bench = new Bench();
const PAYER = fileURLToPath(new URL('../cli/once-payer.ts', import.meta.url));
const MARKUP = '<img src=x onerror="document.title=1">';
const storeOf = (name: string) => STORES.find(({ kind }) => kind === name);
const SETUPS = [
  ['SQLite', 'SQLite'],
  ['Postgres', 'Postgres'],
  ['MySQL', 'MySQL'],
  ['MongoDB', 'MongoDB'],
  ['Postgres', 'Redis'],
].filter((kinds) => kinds.every(storeOf));

/** The application's store. */
function open(address: string) {
  const db = address.includes('://') ? onceStore(address) : new DatabaseSync(address);
  onTestFinished(() => db.close());
  return db instanceof DatabaseSync ? sqliteOnceStore(db) : db;
}

const pay = (store, key: string, result: unknown) => once(store, key, () => result, { onCrash: 'refuse' });
const fail = (store, key: string, error = 'timeout') =>
  once(store, key, () => Promise.reject(new Error(error)), { onCrash: 'refuse' }).catch(() => {});
const metrics = async (url: string) => (await fetch(`${url}/metrics`)).text();
const SLOWLY = { timeout: 30_000 };

describe.skipIf(CHROMIUM === undefined).each(SETUPS)(
  'the records of once on %s, and the locks on %s',
  (records, locks) => {
    const server = storeOf(locks).server?.();
    beforeAll(() => server?.start(), 120_000);
    afterAll(() => server?.stop());

    it('warns of a charge whose process was killed, and a retry returns the settled value (docs/monitoring.md)', async () => {
      const { address: db } = await storeOf(locks).place(server, bench.folder);
      const { address } =
        records === locks && locks !== 'SQLite'
          ? { address: db }
          : await storeOf(records).place(undefined, bench.folder);
      const payer = spawn(process.execPath, ['--no-warnings', PAYER, address, 'charged', 'never sent']);
      expect(await nextEvent(payer, 'exit')).toEqual([null, 'SIGKILL']);
      const { url, server: pawl } = await bench.serve(
        '--db',
        db,
        ...(address === db ? [] : ['--once', address]),
      );
      const page = await BrowserPage.open(url);
      await waitForText(page, '#attention', '1 warning', '2 operations have an unknown outcome');
      expect(await metrics(url)).toMatch(/^pawl_once_up 1$.*^pawl_once_runs\{state="unfinished"\} 2$/ms);
      await page.click('#reasons a');
      await waitForText(page, '#once-rows', 'charged', 'never sent', 'Outcome unknown', `pid ${payer.pid}`);

      await takePictures(page, 'once');
      await page.click('[data-once-key="charged"]');
      await waitForText(page, '#settle', 'charged', `process ${payer.pid}`, 'has stopped');
      await page.click('#settle-happened');
      await page.enter('#settle-value', '{"id":"ch_1"}');
      await page.enter('#settle-by', 'anna');
      await takePictures(page, 'settle');
      await page.click('#settle-submit');
      await waitForText(page, '#once-outcome', '“charged” happened');
      await page.click('[data-once-key="never sent"]');
      await page.click('#settle-did-not');
      await page.click('#settle-submit');
      await waitForText(page, '#no-runs', 'No run is unfinished or running.');
      await page.click('#to-locks');
      await waitForText(page, '#attention', 'Nothing needs attention');

      const store = open(address);
      expect(await pay(store, 'charged', 'twice')).toEqual({ id: 'ch_1' });
      expect(await pay(store, 'never sent', 'sent')).toBe('sent');
      expect(pawl.stderr).toMatch(
        /"onceSettled".*"key":"charged".*"happened":true,"by":"anybody \(says: \\"anna/,
      );
      expect(pawl.stderr).not.toContain('ch_1');
      pawl.child.kill('SIGTERM');
      expect((await pawl.ended).code).toBe(0);
    });
  },
);

describe.skipIf(CHROMIUM === undefined)('the tab for once (in Chromium)', () => {
  it('never settles a newer run than the one in its dialog, and works with the keyboard alone', async () => {
    const store = open(bench.path('app.db'));
    const key = `${MARKUP}/\u0000`;
    await fail(store, key, MARKUP);
    await fail(store, 'other');
    const { url } = await bench.serve('--once', bench.path('app.db'));
    const page = await BrowserPage.open(`${url}/#view=once`);
    await waitForText(page, '#once-rows', 'other', `${MARKUP}/\\u{0}`);
    for (const each of '/img') await page.press(each);
    await waitForText(page, '#once-count', '1 run ');
    for (const each of ['Tab', 'Enter', 'ArrowRight', 'Tab', 'a']) await page.press(each);
    const [{ run }] = await store.list({ key });
    await waitForText(page, '#settle', run);

    await store.settle(key, { run, happened: false });
    await fail(store, key, 'the second run');
    await page.press('Enter');
    await waitForText(page, '#settle-problem', 'Nothing was changed', 'belongs to another run');
    await page.press('Escape');
    await waitForText(page, '#once-rows', 'the second run');
    expect(await store.list()).toHaveLength(2);
    expect(await page.evaluate("document.querySelectorAll('main img, dialog img').length")).toBe(0);
  });

  it('warns of a run that has been renewed for an hour, and offers no way to settle it', async () => {
    const note = { startedAtMs: Date.now() - 3_700_000, isRenewed: true as const };
    await open(bench.path('app.db')).begin('export', 'r1', { runMs: 600_000, takeOver: false, note });
    const { url } = await bench.serve('--once', bench.path('app.db'));
    const page = await BrowserPage.open(url);
    await waitForText(page, '#attention', '1 operation has been running for over an hour');
    await page.click('#to-once');
    expect(await waitForText(page, '#once-rows', 'May hang', 'stop its process')).not.toContain('Settle …');
    expect(await metrics(url)).toContain('pawl_once_runs{state="hanging"} 1');
    const settled = await ask(url, 'POST', '/v1/once/settle', { key: 'export', run: 'r1', happened: false });
    expect(settled).toMatchObject({ status: 409, body: { code: 'PAWL_ONCE_RUNNING' } });
  });

  it('says that it has found no table, and warns once a table that it has seen is gone', async () => {
    const { url } = await bench.serve();
    const page = await BrowserPage.open(url);
    await waitForText(page, '#attention', 'Nothing needs attention', 'The runs of once are not checked');
    expect(await metrics(url)).not.toMatch(/^pawl_once/m);
    await page.click('#once-note a');
    expect(await waitForText(page, '#once', 'There is no pawl_once', '--once')).not.toContain('No run is');
    using db = new DatabaseSync(bench.db, { timeout: 5000 });
    await pay(sqliteOnceStore(db), 'paid', 1);
    await waitForText(page, '#no-runs', 'No run is unfinished or running.');
    db.exec('DROP TABLE pawl_once');
    await page.click('#to-locks');
    await waitForText(page, '#attention', '1 warning', 'Unknown outcomes may go unnoticed');
    expect(await metrics(url)).toContain('\npawl_once_up 0');
  });

  it('applies the permissions of a token to keys, and says that it only sees a part', async () => {
    const store = open(bench.path('app.db'));
    for (const key of ['shop/1', 'bank/1']) await fail(store, key);
    await pay(store, 'shop/2', 'a secret result');
    const entry = (name: string, rights: string[]) => ({
      name,
      sha256: hashToken(name),
      permissions: [{ prefix: 'shop/', rights }],
    });
    writeFileSync(
      bench.path('auth.json'),
      JSON.stringify([
        entry('viewer', ['read']),
        entry('operator', ['read', 'break']),
        entry('worker', ['acquire']),
      ]),
    );
    const { url } = await bench.serve('--once', bench.path('app.db'), '--auth', bench.path('auth.json'));
    const page = await BrowserPage.open(`${url}/#view=once`);
    await waitForText(page, '#authentication', 'Enter an access token');
    await page.enter('#token', 'viewer');
    await page.click('#authentication button');
    expect(await waitForText(page, '#once', 'needs the read and break permissions')).not.toMatch(/shop|bank/);
    await page.click('#to-locks');
    await waitForText(
      page,
      '#attention',
      '1 operation has an unknown outcome',
      'You need the break permission',
    );
    await page.click('#to-once');

    const as = (token: string) => ({ authorization: `Bearer ${token}` });
    const list = async (token: string, query = '') =>
      (await ask(url, 'GET', `/v1/once${query}`, undefined, as(token))).body;
    expect(await list('viewer', '?search=shop')).toMatchObject({
      unfinished: 1,
      found: 0,
      runs: [],
      readsAll: false,
    });
    expect(await list('operator')).toMatchObject({
      unfinished: 1,
      runs: [{ key: 'shop/1', error: 'timeout' }],
    });
    const settle = async (token: string, key: string, outcome: object = { happened: false }) => {
      const [{ run } = { run: 'gone' }] = await store.list({ key });
      return (await ask(url, 'POST', '/v1/once/settle', { key, run, ...outcome }, as(token))).status;
    };
    expect((await ask(url, 'GET', '/v1/once', undefined, as('worker'))).status).toBe(403);
    expect([await settle('viewer', 'shop/1'), await settle('operator', 'bank/1')]).toEqual([403, 403]);
    for (const valueJson of [undefined, 'ch_1', '1e999', '{"id":12345678901234567890}'])
      expect(await settle('operator', 'shop/1', { happened: true, valueJson })).toBe(400);
    expect(await settle('operator', 'shop/1', { happened: true, valueJson: '' })).toBe(200);
    expect(await settle('operator', 'shop/1')).toBe(409);
    expect(await pay(store, 'shop/1', 'twice')).toBeUndefined();
    await waitForText(page, '#no-runs', 'among those that you can see');
  });
});

describe('pawl serve --once', () => {
  it.each([
    [['--once', 'redis://127.0.0.1:1'], '--once must be the database'],
    [['--once', 'mongodb://127.0.0.1:1/admin'], 'add --once-table'],
    [['--once-table', 'no such name'], 'letters, digits'],
    [['--db', 'redis://127.0.0.1:1', '--once-table', 'runs'], 'with --once'],
  ])('rejects %j at startup', async (flags, text) => {
    const { code, stderr } = await bench.start(['serve', '--port', '0', ...flags]).ended;
    expect([code, stderr.replace(/\s+/g, ' ')]).toEqual([64, expect.stringContaining(text)]);
  });

  it('finds the records through PAWL_ONCE and PAWL_ONCE_TABLE (docs/monitoring.md)', async () => {
    using db = new DatabaseSync(bench.path('app.db'));
    await fail(sqliteOnceStore(db, { table: 'payments' }), 'charge');
    const env = { PAWL_ONCE: bench.path('app.db'), PAWL_ONCE_TABLE: 'payments' };
    const url = await bench.start(['serve', '--port', '0'], env).url();
    await expect.poll(() => metrics(url), SLOWLY).toContain('pawl_once_runs{state="unfinished"} 1');
  });

  it('reports a named table that is missing (docs/monitoring.md)', async () => {
    const { url } = await bench.serve('--once-table', 'pawl_once');
    await expect.poll(() => metrics(url), SLOWLY).toContain('\npawl_once_up 0');
  });

  it('keeps granting locks while the application has locked the SQLite file, and then reports it', async () => {
    using db = new DatabaseSync(bench.path('app.db'));
    await fail(sqliteOnceStore(db), 'charge');
    db.exec('PRAGMA journal_mode = DELETE; BEGIN EXCLUSIVE');
    const { url } = await bench.serve('--once', bench.path('app.db'));
    expect((await ask(url, 'GET', '/v1/once')).body.state).toBe('reading');
    expect((await ask(url, 'POST', '/v1/locks/a/acquire', { ttlMs: 10_000 })).status).toBe(200);
    await expect.poll(() => metrics(url), SLOWLY).toContain('\npawl_once_up 0');
  });

  it.skipIf(!havePostgres())('reports runs that row-level security may hide', async () => {
    const place = await storeOf('Postgres').place(undefined, bench.folder);
    await fail(open(place.address), 'charge');
    await place.run('DROP VIEW pawl_once; ALTER TABLE pawl_once.pawl_once ENABLE ROW LEVEL SECURITY');
    const { url } = await bench.serve('--once', await place.reader());
    await expect.poll(() => metrics(url), SLOWLY).toContain('\npawl_once_up 0');
    expect((await ask(url, 'GET', '/v1/once')).body).toMatchObject({ state: 'partial', runs: [] });
  });
});
