import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { clockAt } from '../releases/clock-at.ts';
import { BrowserPage, CHROMIUM, waitForText } from './browser.ts';
import { ask, client, running, until } from './setup.ts';

const MONDAY = Date.UTC(2026, 0, 5);
const fail = (pawl, name: string, error = 'no luck') =>
  pawl.oncePer(name, MONDAY, () => Promise.reject(new Error(error))).catch(() => {});
const rectOf = (page: BrowserPage, selector: string) =>
  page.evaluate<DOMRect>(`document.querySelector('${selector}').getBoundingClientRect().toJSON()`);

describe.skipIf(CHROMIUM === undefined)("the dashboard doesn't mislead an operator (in Chromium)", () => {
  it('gives no all-clear for locks that the access token may not read', async () => {
    const entry = (name: string, prefix: string, right: string) => ({
      name,
      sha256: hashToken(name),
      permissions: [{ prefix, rights: [right] }],
    });
    const auth = [
      entry('admin', '', 'admin'),
      entry('worker', '', 'acquire'),
      entry('team', 'team/', 'read'),
    ];
    const { server } = await running({ auth });
    await fail(await client(server.url, { token: 'admin' }), 'report');
    const page = await BrowserPage.open(server.url);
    const signIn = async (token: string) => {
      await waitForText(page, '#authentication', 'Enter an access token');
      expect(await page.evaluate('document.title')).toBe('Pawl');
      await page.enter('#token', token);
      await page.click('#authentication button');
    };
    await signIn('admin');
    await waitForText(page, '#attention', '1 warning');
    await page.click('#forget');
    await signIn('worker');
    await waitForText(page, '#trouble', 'no permission to read any lock', 'sign out');
    expect(await page.text('#overview')).toBe('');
    await page.click('#forget');
    await signIn('team');
    await waitForText(page, '#attention', 'Nothing needs attention among the locks that you may read');
    expect(await waitForText(page, '#figures', 'your locks')).not.toContain('whole store');
  });

  it("doesn't claim that a restarted process knows of its predecessor's loss, and links only to searches", async () => {
    const store = new MemoryStore();
    const { server } = await running({ engine: memoryEngine({ store }) });
    const owner = (pid: string) => ({ host: 'web', pid });
    const acquire = (name: string, pid: string, ttlMs: number) =>
      ask(server.url, 'POST', `/v1/locks/${name}/acquire`, { ttlMs, waitMs: 30_000, owner: owner(pid) });
    await Promise.all([acquire('a', '1', 200), acquire('b', '2', 200)]);
    await Promise.all([acquire('a', '1', 600_000), acquire('b', '2', 600_000)]);
    await Promise.all([acquire('c', '1', 600_000), acquire('d', '2', 600_000)]);
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#attention', 'either noticed the loss or been restarted', 'and 1 more lock');
    expect(await page.evaluate("document.querySelector('#reasons a.kind')")).toBeNull();
  });

  it('shows that a break is under way, says when its outcome is unknown, and accepts a retry', async () => {
    const faults = new MemoryFaults();
    const { server } = await running({ engine: memoryEngine({ faults }) });
    await (await client(server.url)).acquire('..', { ttlMs: 600_000 });
    const page = await BrowserPage.open(`${server.url}/#lock=..`);
    await waitForText(page, '#holders', 'Break the lock of');
    await page.click('.break');
    const reason = `${'it hangs '.repeat(50)}since noon`;
    await page.enter('#break-by', 'anna');
    await page.enter('#break-reason', reason);
    // The server gets the request, but the page loses the response, once the test lets it.
    await page.evaluate(`{
      const real = fetch;
      const lost = new Promise((resolve) => (window.lose = resolve));
      window.fetch = (url, init) => init.method !== 'POST' ? real(url, init) : real(url, init).then(() => lost).then(() => {
        window.fetch = real;
        throw new TypeError('Failed to fetch');
      });
    }`);
    await page.click('#break-submit');
    await waitForText(page, '#break-submit', 'Breaking');
    await page.evaluate('lose()');
    expect(await waitForText(page, '#break-problem', 'may or may not have worked')).not.toContain(
      'TypeError',
    );
    await page.click('#break-submit');
    await waitForText(page, '#outcome', 'no longer has the lock');
    expect(await page.text('#break')).toBe('');
    await waitForText(page, '#timeline', reason);
  });

  it('keeps the outcome of "Ask to finish" after the holder has left, and never puts Break in its place', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    const lease = await pawl.acquire('import', { owner: { host: 'worker-'.repeat(20), pid: '7' } });
    const page = await BrowserPage.open(`${server.url}/#lock=import`);
    await page.resize(320);
    await waitForText(page, '#holders', 'Ask to finish');
    const [button, card] = [await rectOf(page, '.finish'), await rectOf(page, '#holders')];
    expect([button.left >= 0, button.right <= 320, card.right <= 320]).toEqual([true, true, true]);
    await page.evaluate("document.querySelector('.finish').focus()");
    for (const key of ['Enter', 'Tab']) await page.press(key);
    await Promise.all([page.press('Enter'), once(lease.finishRequested, 'abort')]);
    await waitForText(page, '#holders', 'was asked to finish', 'Ask to finish');
    await lease.release();
    await waitForText(page, '#holders', 'No holder');
    expect(await page.text('#outcome')).toContain('You have asked worker-');
    expect(await page.evaluate('document.activeElement.id')).toBe('outcome');
  });

  it('opens all warnings, explains a failed job on its page, and leaves a page of jobs that is gone', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    const error = `${'very '.repeat(60)}long error`;
    for (let i = 0; i < 10; i += 1) await fail(pawl, `report-${i}`, error);
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#expand', 'Show 2 more');
    await page.click('#expand');
    await waitForText(page, '#reasons', 'report-9');
    await page.click('#reasons a');
    await waitForText(page, '#job', 'The last run of this job failed', error);
    await page.evaluate("location.hash = 'view=jobs&from=500'");
    await waitForText(page, '#job-rows', 'report-0');
  });

  it("shows a schedule's next tick, and the backlog of one that is behind", async () => {
    const { server } = await running();
    const DAY = 86_400_000;
    (await client(server.url)).every('ahead', 900 * DAY, () => {}, { onCrash: 'skip' });
    const clock = clockAt(() => Date.now() - 5 * DAY);
    (await client(server.url, { clock })).every('billing', DAY, () => {}, { onCrash: 'repeat' });
    const page = await BrowserPage.open(`${server.url}/#view=jobs`);
    await waitForText(page, '#job-rows [data-key="ahead"]', 'Waiting', 'in ');
    await waitForText(page, '#job-rows [data-key="billing"]', 'Late', '1 tick owed');
    await page.click('#job-rows [data-key="billing"] a');
    await waitForText(page, '#job', 'Backlog: 1 tick owed');
  });

  it('shows whole names on a phone, a name that is only a space, and units on its graphs', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    for (const name of [' ', `${'tenant/'.repeat(20)}1`]) await pawl.acquire(name);
    const page = await BrowserPage.open(server.url);
    await page.resize(320);
    await waitForText(page, '#rows', '\\u{20}');
    const isCut = "[...document.querySelectorAll('.lock-name')].some((a) => a.scrollWidth > a.clientWidth)";
    expect(await page.evaluate(isCut)).toBe(false);
    await page.evaluate(`{
      const { prototype } = CanvasRenderingContext2D, { fillText } = prototype;
      window.labels = [];
      prototype.fillText = function (...args) { labels.push(args[0]); fillText.apply(this, args); };
    }`);
    await waitForText(page, '#figures', '/min');
    await until(async () => /\d \/min.*\d ms|\d ms.*\d \/min/.test(await page.evaluate('labels.join()')));
  });
});

it('the overview finds a lock by a pid as it is shown, by a waiter, and despite spaces around its name', async () => {
  const { server } = await running();
  const pawl = await client(server.url);
  await pawl.acquire('a/b', { owner: { host: 'web', pid: '15572' } });
  await pawl.acquire('other', { owner: { host: 'web', pid: '155721' } });
  pawl.acquire('a/b', { owner: { host: 'Batch', pid: '9' } }).catch(() => {});
  await until(async () => (await pawl.inspect('a/b')).waiting === 1);
  for (const search of ['pid 15572', 'web:15572', ' a/b ', 'batch']) {
    const { body } = await ask(server.url, 'GET', `/v1/overview?${new URLSearchParams({ search })}`);
    expect(
      body.locks.map(({ name }) => name),
      search,
    ).toEqual(['a/b']);
  }
});
