import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { once, sqliteOnceStore } from '../../src/once/index.ts';
import { Bench } from '../cli/cli.ts';
import { BrowserPage, CHROMIUM, waitForText } from './browser.ts';
import { NGINX, nginxFor } from './nginx.ts';
import { ask, client, running, until } from './setup.ts';

const bench = new Bench();
const CONNECT = new URL('../../src/index.ts', import.meta.url).href;
const fail = (pawl, name: string) =>
  pawl.oncePer(name, Date.UTC(2026, 0, 5), () => Promise.reject(new Error('no luck'))).catch(() => {});
const isOpen = (page: BrowserPage) =>
  page.evaluate<boolean>("document.querySelector('dialog[open]') !== null");

describe.skipIf(CHROMIUM === undefined)(
  'a button of the dashboard only acts on what its user saw (in Chromium)',
  () => {
    it('asks only one holder to finish on a double click, and says first what that does to pawl run', async () => {
      const { server } = await running();
      const first = await (await client(server.url)).acquire('import', { owner: { host: 'first' } });
      const waiting = (await client(server.url)).acquire('import', { owner: { host: 'second' } });
      const page = await BrowserPage.open(`${server.url}/#lock=import`);
      await waitForText(page, '#waiters', 'second');
      const button = await page.aimAt('.finish');
      await page.clickAt(button);
      await waitForText(page, '#finish', 'first', 'pawl run', 'SIGTERM immediately');
      const submit = await page.aimAt('#finish-submit');
      await page.clickAt(submit, 2);
      expect([await isOpen(page), await page.text('#finish-submit')]).toEqual([true, 'Ask to finish']);
      expect(first.finishRequested.aborted).toBe(false);

      await first.release();
      const second = await waiting;
      await waitForText(page, '#holders', 'second');
      await page.clickAt(submit);
      await waitForText(page, '#outcome', 'first', 'no longer has the lock');
      await page.clickAt(await page.aimAt('.finish'), 2);
      expect([await isOpen(page), second.finishRequested.aborted]).toEqual([false, false]);
    });

    it('dismisses neither the next warning on a double click, nor one that has just moved under the pointer', async () => {
      const { server } = await running();
      const pawl = await client(server.url);
      for (const name of ['b', 'c']) await fail(pawl, name);
      const page = await BrowserPage.open(server.url);
      await waitForText(page, '#attention', '2 warnings');
      const point = await page.aimAt('.dismiss');
      for (const count of [1, 2]) await page.clickAt(point, count);
      expect(await page.text('#attention-title')).toBe('1 warning');
      // The page's time stands still from here on, so that a slow machine still clicks right after the update.
      await page.evaluate('{ const nowMs = performance.now() + 5000; performance.now = () => nowMs; }');
      await fail(pawl, 'a');
      await waitForText(page, '#attention', '2 warnings');
      await page.clickAt(point);
      expect(await page.text('#attention-title')).toBe('2 warnings');
      await page.evaluate('delete performance.now');
      await until(async () => {
        await page.clickAt(point);
        return (await page.text('#attention-title')) === '1 warning';
      });
    });
  },
);

describe.skipIf(CHROMIUM === undefined)('the dashboard is clear about what it shows (in Chromium)', () => {
  it("doesn't call a dead process active because the store has granted it another lock", async () => {
    const { url } = await bench.serve();
    const pawl = await client(bench.db);
    const held = await pawl.acquire('b');
    const victim = bench.shell(`exec ${process.execPath} --input-type=module -e "
      const pawl = await (await import('${CONNECT}')).connect(process.env.PAWL_DB);
      await pawl.acquire('a', { ttlMs: 2000 });
      await pawl.acquire('b', { ttlMs: 60000, waitMs: 60000 });"`);
    await bench.untilWaiting('b');
    victim.child.kill('SIGKILL');
    await (await pawl.acquire('a')).release();
    await held.release();
    expect((await pawl.inspect('b')).holders[0].owner.pid).toBe(String(victim.child.pid));
    const page = await BrowserPage.open(url);
    expect(await waitForText(page, '#reasons', 'lost the lock')).not.toContain('active again');
  });

  it('leaves room for names, and needs no sideways scrolling, at every width', async () => {
    const name = 'billing/invoices/eu-central-1/customer-4711';
    using db = new DatabaseSync(bench.path('app.db'));
    await once(sqliteOnceStore(db), name, () => Promise.reject(new Error('x'.repeat(300))), {
      onCrash: 'refuse',
    }).catch(() => {});
    const { url } = await bench.serve('--once', bench.path('app.db'));
    const pawl = await client(url);
    await fail(pawl, name);
    await pawl.acquire(`${name}/pdf`);
    const page = await BrowserPage.open(url);
    for (const [hash, cell] of [
      ['all', '#rows .name'],
      ['view=jobs', '#job-rows .name'],
      ['view=once', '#once-rows .name'],
      [`lock=${name}`, '#job'],
    ]) {
      await until(async () => {
        await page.evaluate(`location.hash = '${hash}'`);
        return (await page.text(cell)) !== '';
      });
      for (const width of [320, 390, 600, 770, 900, 970, 1024, 1057, 1150, 1400]) {
        await page.resize(width);
        const [room, pageWidth] = await page.evaluate<number[]>(
          `[document.querySelector('${cell}').offsetWidth, document.documentElement.scrollWidth]`,
        );
        expect(room, `${hash} at ${width} px`).toBeGreaterThan(200);
        expect(pageWidth, `${hash} at ${width} px`).toBeLessThanOrEqual(width);
      }
    }
  });

  it.skipIf(NGINX === undefined)(
    'dims its data while nginx rejects requests, and recovers by itself',
    async () => {
      const { server } = await running();
      await (await client(server.url)).acquire('held');
      const proxy = await nginxFor(server.url);
      const page = await BrowserPage.open(proxy.url);
      const opacity = () => page.evaluate("getComputedStyle(document.querySelector('#overview')).opacity");
      await waitForText(page, '#rows', 'held');
      for (const status of [401, 403, 429] as const) {
        proxy.reject(status);
        await waitForText(page, '#trouble', `A proxy responded with HTTP status ${status}`, 'stale');
        expect([await page.text('#ready'), await opacity()]).toEqual(['Unreachable', '0.5']);
        proxy.reject();
        await waitForText(page, '#ready', 'Connected');
        expect([await page.text('#trouble'), await opacity()]).toEqual(['', '1']);
      }
    },
  );

  it('finds an idle job from the first page, and in the Jobs tab', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    for (const name of ['digest', 'invoices']) await pawl.oncePer(name, { everyMs: 60_000 }, () => {});
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#attention', 'Nothing needs attention');
    for (const key of '/inv') await page.press(key);
    await waitForText(page, '#found-jobs', '1 job matches');
    await page.click('#found-jobs a');
    expect(await waitForText(page, '#job-rows', 'invoices')).not.toContain('digest');
    await page.enter('#find-job', 'dig');
    expect(await waitForText(page, '#job-rows', 'digest')).not.toContain('invoices');
  });

  it('explains what ending a lock-delay does, and still counts one loss afterwards', async () => {
    const { server } = await running();
    await ask(server.url, 'POST', '/v1/locks/a/acquire', {
      ttlMs: 200,
      lockDelayMs: 60_000,
      owner: { host: 'web', pid: '1' },
    });
    await sleep(300);
    const page = await BrowserPage.open(`${server.url}/#lock=a`);
    await waitForText(page, '#holders', 'End the lock-delay');
    await page.click('.break');
    expect(await waitForText(page, '#break', 'End the lock-delay', 'already lost')).not.toContain('Break');
    await page.enter('#break-by', 'anna');
    await page.enter('#break-reason', 'it is dead');
    await page.click('#break-submit');
    await waitForText(page, '#timeline', 'it is dead');
    expect(await page.evaluate("document.querySelectorAll('#warnings .lost').length")).toBe(1);
    await sleep(600);
    await page.click('#to-locks');
    expect(await waitForText(page, '#attention-title', 'warning')).toBe('1 warning');
    expect(await (await fetch(`${server.url}/metrics`)).text()).toContain('\npawl_store_lost_leases 1\n');
  });

  it('marks an election, and shows its standby as no wait', async () => {
    const { server } = await running();
    for (let i = 0; i < 2; i += 1) (await client(server.url)).lead('outbox', () => sleep(50));
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#rows', 'leader election with 1 standby');
    expect(await page.text('#rows [data-label="Longest wait"]')).toMatch(/^–?$/);
    await page.click('#rows a');
    await waitForText(page, '#waiters', '(standby)');
  });
});
