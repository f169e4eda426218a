import { fork } from 'node:child_process';
import { once } from 'node:events';
import { hostname } from 'node:os';
import { pid } from 'node:process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { LockNode } from '../../src/node/lock-node.ts';
import { hashToken } from '../../src/server/index.ts';
import { Bench } from '../cli/cli.ts';
import { BrowserPage, CHROMIUM, waitForText } from './browser.ts';
import { client, running, until } from './setup.ts';

const bench = new Bench();

const HOSTILE = `<img src=x onerror="document.title='pwned'">`;
const HOLDER = fileURLToPath(new URL('./holder-child.ts', import.meta.url));

function rows(page: BrowserPage): Promise<number> {
  return page.evaluate("document.querySelectorAll('#rows tr').length");
}

describe.skipIf(CHROMIUM === undefined)('the dashboard (in Chromium)', () => {
  it("warns before a paused holder's lease expires, and then shows who lost the lock, who has it and what to do", async () => {
    // The clients use one server, and the page comes from another server. Both servers share a store.
    const store = new MemoryStore();
    const { server } = await running({ engine: memoryEngine({ store }) });
    const other = await running({ engine: memoryEngine({ store }) });
    const child = fork(HOLDER, [server.url, 'ledger', '8000'], { execArgv: ['--conditions=pawl-source'] });
    onTestFinished(() => void child.kill('SIGKILL'));
    const [token] = await once(child, 'message');
    const pawl = await client(server.url);
    const next = pawl.acquire('ledger', { waitMs: 60_000, owner: { text: 'the second holder' } });
    const page = await BrowserPage.open(other.server.url);
    await waitForText(page, '#attention', 'Nothing needs attention', '1 lock in use, 1 waiter');

    child.kill('SIGSTOP');
    const warning = await waitForText(page, '#attention', '1 warning');
    expect(warning).toMatch(/ledger\s+This lock may be lost in [\d.]+ s/);
    expect(warning).toMatch(/the first holder has not renewed its lease for \d+ s\.\s+Check process/);
    expect(await page.text('#rows')).toContain('not renewed in time');
    expect(await page.text('#rows')).toMatch(/ends in [\d.]+ s/);
    const lost = await waitForText(
      page,
      '#attention',
      'This work may be running twice now',
      'after 15 minutes',
    );
    expect(lost).toMatch(
      /the first holder lost the lock \(noticed \d+ s ago\), and may not know it\. .*the second holder has it now\./,
    );
    expect(lost).toContain(
      `Check process ${child.pid} on ${hostname()}. If it is still doing this work, stop it.`,
    );
    const { token: nextToken } = await next;
    expect(await waitForText(page, '#rows', 'the second holder')).toMatch(/lost it \(noticed \d+ s ago\)/);

    await page.click('#reasons a');
    await waitForText(page, '#holders', 'the second holder', `token ${nextToken}`);
    const timeline = await waitForText(page, '#timeline', `token ${token}`);
    expect(timeline.replace(/\s+/g, ' ')).toMatch(
      /newest first .*Then granted to .*the second holder.*the first holder had expired.*Granted to .*the first holder/,
    );
  }, 60_000);

  it('asks a holder to finish, and shows that it was asked', async () => {
    const { server } = await running();
    const lease = await (await client(server.url)).acquire('import');
    const page = await BrowserPage.open(`${server.url}/#lock=import`);
    await waitForText(page, '#holders', 'Ask to finish');
    await page.click('.finish');
    await page.click('#finish-submit');
    await waitForText(page, '#holders', 'was asked to finish');
    await until(() => lease.finishRequested.aborted);
    expect(lease.held).toBe(true);
  }, 60_000);

  it('shows the instances of a spread group with their shares, and warns about a shard without an owner', async () => {
    const { server } = await running();
    const settings = { shards: ['a', 'b', 'bad'], owner: { text: 'east' }, onError() {} };
    const pawl = await client(server.url);
    // No instance can get this shard.
    await pawl.acquire(`${HOSTILE}/shard/bad`);
    void pawl.spread(HOSTILE, settings, (lease) => once(lease.finishRequested, 'abort'));
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#attention', HOSTILE, '1 of 3 shards has no owner');
    expect(await waitForText(page, '#groups', HOSTILE, '3 shards on 1 instance')).toMatch(/east\s+[23]\s+3/);
  }, 60_000);

  it('breaks a lock after a confirmation dialog, and shows who broke it and why', async () => {
    const { server } = await running();
    const [holder, waiter] = [await client(server.url), await client(server.url)];
    const lease = await holder.acquire('stuck', { owner: { text: 'hangs' } });
    const next = waiter.acquire('stuck', { waitMs: 60_000, owner: { text: 'goes on' } });
    const page = await BrowserPage.open(`${server.url}/#lock=stuck`);
    await waitForText(page, '#holders', 'hangs');
    await page.evaluate("document.querySelector('.break').focus()");
    await page.press('Enter');
    const process = `process ${pid} on ${hostname()}`;
    await waitForText(
      page,
      '#break',
      'hangs',
      `token ${lease.token}`,
      `does not stop the holder. First stop ${process}`,
    );
    // Escape closes the dialog, but not the page. After that, the button of the dialog has the focus again.
    await page.press('Escape');
    await until(async () => (await page.text('#break')) === '');
    expect(await page.evaluate('document.activeElement.className')).toBe('break');
    await page.press('Enter');
    await waitForText(page, '#break', 'hangs');
    // The button does nothing until the user gives a reason.
    await page.enter('#break-by', 'anna');
    await page.click('#break .danger');
    await page.enter('#break-reason', 'it hangs since noon');
    await page.click('#break .danger');
    await waitForText(page, '#holders', 'goes on', `token ${(await next).token}`);
    const author = 'Somebody who gave the name "anna" (not verified) took the lock away from';
    await waitForText(page, '#timeline', author, 'hangs by force: “it hangs since noon”');
    await until(() => lease.signal.aborted);
    expect(String(lease.signal.reason)).toContain('it hangs since noon');
    await page.press('Escape');
    // The same process has got the lock again. So the page must not tell the user to stop this process.
    await waitForText(
      page,
      '#attention',
      author,
      `Both are ${process}. Unless it was restarted, check in its log`,
    );
    await page.click('#reasons div a');
    await waitForText(page, 'main', 'Is my data protected?', 'lease.transaction');
    await page.click('.leave');
    await waitForText(page, '#attention', author);
  }, 60_000);

  it('escapes HTML in lock names and owners, and keeps long ones within the page width', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    const long = `${'long-'.repeat(60)}${'x'.repeat(200)}`;
    const { token } = await pawl.acquire(HOSTILE, { owner: { text: '<b id=bold>x</b>' } });
    await pawl.breakLock(HOSTILE, { token, reason: '<i id=harm>stuck</i>', by: 'me' });
    await pawl.acquire(HOSTILE, { owner: { text: '<b id=bold>x</b>' } });
    await pawl.acquire(long, { owner: { text: 'y'.repeat(900) } });
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#rows', HOSTILE, '<b id=bold>x</b>', long);
    await waitForText(page, '#attention', '<i id=harm>stuck</i>');
    const tooWide = 'document.documentElement.scrollWidth - document.documentElement.clientWidth';
    // When the width of the page changes, the graphs follow a moment later.
    const fits = () => until(async () => (await page.evaluate(tooWide)) === 0);
    for (const width of [390, 1440]) {
      await page.resize(width);
      await fits();
    }
    for (const lock of [HOSTILE, long]) {
      await page.evaluate(`location.hash = 'lock=' + encodeURIComponent(${JSON.stringify(lock)})`);
      await until(
        async () => (await page.text('#lock-title')) === lock && (await page.text('#holders')) !== '',
      );
      for (const width of [390, 1440]) {
        await page.resize(width);
        await fits();
      }
    }
    const harm = "document.querySelector('#bold, #harm, img[src=x]') !== null";
    expect([await page.evaluate(harm), await page.evaluate('document.title')]).toEqual([
      false,
      `${long} – Pawl`,
    ]);
  }, 60_000);

  it('pages through 10,000 locks, finds one by its holder, and restores the view on going back', async () => {
    const engine = memoryEngine();
    const { server } = await running({ engine });
    const node = new LockNode(engine);
    onTestFinished(() => node.close());
    const session = await node.ask({ method: 'openSession', ttlMs: 600_000 });
    const acquire = (i: number) => {
      const options = { wait: false, owner: { text: `holder ${i}.` }, lockDelayMs: 0, barging: false };
      const lock = { name: `lock:${i}`, mode: 'exclusive', permits: null } as const;
      return node.ask({ method: 'acquire', session, request: `r${i}`, locks: [lock], ...options });
    };
    await Promise.all(Array.from({ length: 10_000 }, (_, i) => acquire(i)));
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#summary', '10,000 locks in use');
    expect(await rows(page)).toBe(50);
    await waitForText(page, '#pages', '1 to 50 of 10,000');
    await page.click('#pages [rel=next]');
    await waitForText(page, '#pages', '51 to 100 of 10,000');
    expect([await rows(page), await page.evaluate('document.activeElement.id')]).toEqual([50, 'locks-title']);
    await page.evaluate('history.back()');
    await waitForText(page, '#pages', '1 to 50 of 10,000');

    await page.press('/');
    expect(await page.evaluate('document.activeElement.id')).toBe('find');
    await page.enter('#find', 'holder 7777.');
    await until(async () => (await rows(page)) === 1);
    const link = '#find=holder+7777.';
    expect(await page.evaluate('location.hash')).toBe(link);
    await page.click('#rows a');
    await waitForText(page, '#holders', 'holder 7777.');
    expect(await page.evaluate('document.activeElement.id')).toBe('lock-title');
    await page.press('Escape');
    await until(async () => (await page.text('#rows')).includes('lock:7777'));
    expect(await page.evaluate('location.hash')).toBe(link);
    await until(async () => (await page.evaluate('document.activeElement.textContent')) === 'lock:7777');
    await page.enter('#find', 'nobody');
    await waitForText(page, '#empty', 'No lock, holder or waiter matches “nobody”');
  }, 60_000);

  it('never marks a short lease as late while it is renewed on time', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    await pawl.acquire('short', { ttlMs: 6000 });
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#rows', 'short');
    const late = await page.evaluate(`new Promise((resolve) => {
      let most = 0;
      const look = () => { most = Math.max(most, document.querySelectorAll('.lease.late, #reasons li').length); };
      const timer = setInterval(look, 20);
      setTimeout(() => { clearInterval(timer); resolve(most); }, 6000);
    })`);
    expect(late).toBe(0);
  }, 60_000);

  it('suggests a pawl run command when no lock is in use, which works as printed', async () => {
    const { server } = await running();
    const page = await BrowserPage.open(server.url);
    const command = `pawl run my-first-lock --server ${server.url} -- sleep 30`;
    await waitForText(page, '#empty', 'No lock is in use', command);
    bench.shell(`pawl() { $PAWL "$@"; }; ${await page.text('#command')}`);
    await waitForText(page, '#rows', 'my-first-lock');
  }, 60_000);

  it('asks for an access token, shows only what it may read, and stops polling while signed out', async () => {
    const permissions = [{ prefix: 'app/', rights: ['read', 'acquire'] as const }];
    const admin = [{ prefix: '', rights: ['admin'] as const }];
    const auth = [
      { name: 'app', sha256: hashToken('s3cret'), permissions },
      { name: 'admin', sha256: hashToken('admin'), permissions: admin },
    ];
    const { server, entries } = await running({ auth });
    const pawl = await client(server.url, { token: 'admin' });
    for (const name of ['app/one', 'other']) await pawl.acquire(name);
    const page = await BrowserPage.open(server.url);
    const use = async (token: string) => {
      await page.enter('#token', token);
      await page.click('#authentication button');
    };
    await waitForText(page, '#authentication', 'Enter an access token');
    // The page asks for an access token. This must not look like an error.
    expect(await page.text('#trouble')).toBe('');
    await use('guess');
    await waitForText(page, '#authentication', 'does not accept this access token');
    const refusals = () => entries.filter(({ event }) => event === 'authenticationFailed').length;
    const before = refusals();
    expect(before).toBe(2);
    await use('s3cret');
    await waitForText(page, '#summary', '1 lock in use');
    expect(await page.text('#rows')).not.toContain('other');
    await page.click('#rows a');
    await waitForText(page, '#holders', 'token');
    // This user may not break the lock. So the page has no button for it.
    expect(await page.evaluate("document.querySelector('.break')")).toBeNull();
    await page.evaluate("location.hash = 'lock=other'");
    await waitForText(page, '#trouble', 'no permission to read lock "other"');
    await page.evaluate("location.hash = 'all'");
    await page.evaluate('location.reload()');
    // After a reload, the page still has the access token. Only this browser tab stores it.
    await waitForText(page, '#summary', '1 lock in use');
    const kept = 'localStorage.length + document.cookie.length + sessionStorage.length';
    expect(await page.evaluate(kept)).toBe(1);
    await page.click('#forget');
    await waitForText(page, '#authentication', 'Enter an access token');
    expect([await page.evaluate('sessionStorage.length'), await page.text('#rows')]).toEqual([0, '']);
    expect(refusals()).toBe(before + 1);

    await use('admin');
    await page.evaluate("location.hash = 'lock=other'");
    await waitForText(page, '#holders', 'Break the lock of');
    await page.click('.break');
    // The server knows who breaks the lock from the access token. So the user cannot type a name.
    const name = "(({ value, readOnly }) => [value, readOnly])(document.querySelector('#break-by'))";
    expect(await page.evaluate(name)).toEqual(['admin', true]);
  }, 60_000);

  it('L5: shows when the store rejects writes, and when the server is unreachable', async () => {
    const faults = new MemoryFaults();
    const { server } = await running({ engine: memoryEngine({ store: new MemoryStore(), faults }) });
    const pawl = await client(server.url);
    await pawl.acquire('x');
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#rows', 'x');
    faults.unreachable = true;
    await waitForText(page, '#ready', 'Not ready: the engine does not accept writes');
    await waitForText(page, '#trouble', 'responded with an error');
    // The last data is still visible.
    expect(await page.text('#rows')).toContain('x');
    faults.unreachable = false;
    await until(async () => (await page.text('#trouble')) === '');
    expect(await page.text('#ready')).toBe('Connected');
    await server.close();
    await waitForText(page, '#ready', 'Unreachable');
    expect(await page.text('#trouble')).toMatch(/cannot be reached/);
  }, 60_000);
});
