import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { onceSource } from '../../src/cli/serve/once-source.ts';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import { once as runOnce, sqliteOnceStore } from '../../src/once/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { serveWithOnce } from '../../src/server/serve.ts';
import { BrowserPage, CHROMIUM, waitForText } from './browser.ts';
import { ask, client, running, until } from './setup.ts';

const HOLDER = fileURLToPath(new URL('./incident-child.ts', import.meta.url));
const HOSTILE = '<img id=harm src=x>';
/** `npm run screenshot` sets the first. The second is a folder for pictures of each view and width. */
const { README_PICTURE, PICTURES } = process.env;

const on = (host: string, pid: string) => ({ owner: { host, pid } });
const fail = (message: string) => () => Promise.reject(new Error(message));

async function warnings(page: BrowserPage): Promise<string[]> {
  return page.evaluate(
    "[...document.querySelectorAll('#reasons li:not(.quiet)')].map((each) => each.innerText)",
  );
}

async function expectToFit(page: BrowserPage, view: string): Promise<void> {
  for (const width of [390, 900, 1440]) {
    await page.resize(width);
    // The graphs follow a change of the width a moment later.
    const tooWide = 'document.documentElement.scrollWidth - document.documentElement.clientWidth';
    await expect.poll(() => page.evaluate(tooWide), { timeout: 20_000 }).toBe(0);
    if (PICTURES) writeFileSync(join(PICTURES, `${view}-${width}.png`), await page.screenshot(width, 1300));
  }
}

describe.skipIf(CHROMIUM === undefined)(
  'the dashboard, if only library clients take locks (in Chromium)',
  () => {
    it('shows an incident: an unknown outcome, a killed holder, a refused late write, a failed job and an overdue job', async () => {
      const folder = mkdtempSync(join(tmpdir(), 'pawl-incident-'));
      onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
      const path = join(folder, 'locks.db');
      const engine = await sqliteEngine({ path });
      onTestFinished(() => engine.close());
      using records = new DatabaseSync(join(folder, 'app.db'));
      await runOnce(sqliteOnceStore(records), 'charge-order-4711', fail('timeout'), {
        onCrash: 'refuse',
      }).catch(() => {});
      const server = await serveWithOnce(
        { engine, port: 0, graceMs: 50 },
        onceSource(path, join(folder, 'app.db'), undefined),
      );
      onTestFinished(() => server.close());
      const { url } = server;
      const [first, second] = [await client(path), await client(path)];

      const cron = on('cron-1', '310');
      await first
        .oncePer('send-invoices', { exactly: 1000 }, fail('SMTP 421: too many connections'), cron)
        .catch(() => {});
      await first.oncePer('sync-prices', { exactly: 1000 }, () => {}, { ...cron, overdueAfterMs: 5000 });
      await first.oncePer('backup', { exactly: 1000 }, () => {}, { ...cron, overdueAfterMs: 86_400_000 });
      await first.acquire('deploy:production', { ttlMs: 60_000, ...on('ci-7', '88') });
      second.acquire('deploy:production', { ttlMs: 60_000, ...on('ci-2', '91') }).catch(() => {});
      const paused = await first.acquire('ledger', { ttlMs: 60_000, ...on('api-1', '2210') });
      await second.breakLock('ledger', { token: paused.token, by: 'ops', reason: 'hangs' });
      const child = fork(HOLDER, [path], { execArgv: ['--conditions=pawl-source'] });
      onTestFinished(() => void child.kill('SIGKILL'));
      await once(child, 'message');
      const page = await BrowserPage.open(url);
      await waitForText(page, '#summary', '31 locks in use, 1 waiter');
      child.kill('SIGKILL');
      await waitForText(page, '#attention', '5 warnings', 'lost 30 locks', 'is late');
      const about = async (text: string) => (await warnings(page)).filter((each) => each.includes(text));
      expect(await about('worker-3')).toEqual([expect.stringContaining('and 29 more locks')]);
      expect(await about('send-invoices')).toEqual([expect.stringMatching(/failed[\s\S]+SMTP 421/)]);
      expect(await about('sync-prices')).toEqual([expect.stringContaining('This job is late')]);
      expect(await about('ledger')).toEqual([expect.stringContaining('may still be running')]);

      const db = new DatabaseSync(':memory:');
      const next = await second.acquire('ledger', { ttlMs: 60_000, ...on('api-2', '1984') });
      await next.transaction(db, () => {});
      expect(() => sqliteFence(db).raise('ledger', paused)).toThrow('refused token');
      await waitForText(page, '#attention', 'Its late write was refused');
      expect(await about('ledger')).toEqual([expect.not.stringContaining('running')]);
      await expect
        .poll(async () => (await ask(url, 'GET', '/metrics')).body.text, { timeout: 20_000 })
        .toMatch(/^pawl_store_locks_held 2$.*^pawl_store_lost_leases 31$.*^pawl_store_fenced_leases 1$/ms);
      await expectToFit(page, 'locks');
      if (README_PICTURE) writeFileSync(README_PICTURE, await page.screenshot(1440, 1080));

      await page.click('#reasons .lost .kind');
      await waitForText(page, '#count', '30 matches');
      await page.click('#reasons .lost .dismiss');
      await waitForText(page, '#attention', '4 warnings', 'Show 1 dismissed');
      await page.evaluate('document.body.replaceChildren(); location.reload()');
      await waitForText(page, '#attention', '4 warnings');
      expect(await about('worker-3')).toEqual([]);
      await page.click('#restore');
      await waitForText(page, '#attention', '5 warnings');
      await page.click('#reasons .failed .dismiss');
      await waitForText(page, '#attention', '4 warnings');
      await first
        .oncePer('send-invoices', { exactly: 2000 }, fail('SMTP 451: try later'), cron)
        .catch(() => {});
      await waitForText(page, '#attention', '5 warnings', 'SMTP 451');

      await page.click('#to-jobs');
      expect(await waitForText(page, '#job-rows', 'backup')).toMatch(
        /send-invoices.*SMTP 451.*Failed.*never.*sync-prices.*Late.*backup.*Waiting/s,
      );
      await expectToFit(page, 'jobs');
      await page.evaluate("location.hash = 'lock=ledger'");
      await waitForText(page, '#warnings', 'Its late write was refused');
      await expectToFit(page, 'lock');
    }, 170_000);

    it('escapes HTML in job names and errors, and shows only jobs that the user may read', async () => {
      const auth = [
        { name: 'app', sha256: hashToken('app'), permissions: [{ prefix: '<', rights: ['read'] }] },
      ];
      const { server, engine } = await running({ auth });
      const pawl = await client(engine);
      for (const name of [HOSTILE + 'x'.repeat(400), 'secret'])
        await pawl
          .oncePer(name, { exactly: 1000 }, fail(HOSTILE + 'y'.repeat(900)), on(HOSTILE, '1'))
          .catch(() => {});
      const page = await BrowserPage.open(server.url);
      await waitForText(page, '#authentication', 'Sign in');
      await page.enter('#token', 'app');
      await page.click('#authentication button');
      for (const [link, list] of [
        ['#to-locks', '#reasons'],
        ['#to-jobs', '#job-rows'],
      ]) {
        await page.click(link);
        expect(
          await waitForText(page, list, `${HOSTILE}x`, `${HOSTILE}y`, `${HOSTILE} · pid 1`),
        ).not.toContain('secret');
        await expectToFit(page, `hostile-${list.slice(1)}`);
      }
      expect(await page.evaluate("document.querySelector('#harm')")).toBeNull();
      await page.click('#forget');
      await waitForText(page, '#authentication', 'Enter an access token');
      expect(await page.evaluate('document.body.textContent')).not.toContain(HOSTILE);
    }, 60_000);

    it('groups an outage into one warning, stops suspecting instances that have recovered, and hides empty charts', async () => {
      const [store, faults] = [new MemoryStore(), new MemoryFaults()];
      const { server } = await running({ engine: memoryEngine({ store }) });
      const pawl = await client(memoryEngine({ store, faults }));
      const hosts = ['api-1', 'api-2'];
      const leases = await Promise.all(
        hosts.map((host) => pawl.acquire(host, { ttlMs: 5000, ...on(host, '1') })),
      );
      faults.unreachable = true;
      await until(() => leases.every(({ state }) => state === 'lost'));
      faults.unreachable = false;
      for (const host of hosts) await pawl.withLock(host, () => {});
      const page = await BrowserPage.open(server.url);
      await waitForText(
        page,
        '#attention',
        '1 warning',
        '2 processes lost 2 locks',
        'api-1 · pid 1',
        'api-2 · pid 1',
      );

      // Two unrelated crashes would leave the same records, so the warning must not name a cause.
      expect(await page.text('#attention')).not.toMatch(/outage|store/);

      for (const host of hosts) await pawl.acquire(`next:${host}`, { ttlMs: 60_000, ...on(host, '1') });
      expect(
        await waitForText(page, '#attention', '1 warning', 'either noticed the loss or been restarted'),
      ).not.toMatch(/may|Check/);
      expect(await waitForText(page, '#figures', 'Lost leases', 'Store errors')).not.toMatch(
        /Grants|Acquire/,
      );
      await expectToFit(page, 'outage');
      await (await client(server.url)).withLock('here', () => {});
      await waitForText(page, '#figures', 'Grants', 'Acquire p99');
      await page.evaluate("location.hash = 'lock=api-1'");
      expect(await waitForText(page, '#warnings', 'either noticed the loss or been restarted')).not.toContain(
        'stop it',
      );
    }, 120_000);

    it('counts store errors, even if the store was down before the page opened', async () => {
      const faults = new MemoryFaults();
      const { server } = await running({ engine: memoryEngine({ faults }) });
      faults.unreachable = true;
      const page = await BrowserPage.open(server.url);
      await until(async () => /Store errors\s+[1-9]/.test(await page.text('#figures')));
    }, 60_000);
  },
);
