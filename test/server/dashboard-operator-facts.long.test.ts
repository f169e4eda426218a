import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { BrowserPage, CHROMIUM, waitForText } from './browser.ts';
import { ask, client, running, until } from './setup.ts';

const MONDAY = Date.UTC(2026, 0, 5);
const HOST = 'billing-worker-production-eu-central-1-7d9f8b6c5d-x2k4q.billing.svc.internal.example.com';
const auth = [
  ['admin', ''],
  ['deploy', 'deploy:'],
  ['heal', 'heal'],
].map(([name, prefix]) => ({
  name,
  sha256: hashToken(name),
  permissions: [{ prefix, rights: ['admin'] }],
}));
const fail = (pawl, name: string, error: unknown = new Error('no luck'), options = {}) =>
  pawl.oncePer(name, MONDAY, () => Promise.reject(error), options).catch(() => {});

async function signIn(page: BrowserPage, token: string) {
  await waitForText(page, '#authentication', 'Enter an access token');
  await page.enter('#token', token);
  await page.click('#authentication button');
}

/** Starts a proxy for the server. While `outage` is set, it responds with that instead. */
async function proxyFor(port: number) {
  const proxy = { url: '', outage: undefined as [status: number, type: string, body: string] | undefined };
  const listener = createServer((incoming, response) => {
    const { method, url: path, headers } = incoming;
    if (proxy.outage === undefined) {
      const outgoing = request({ host: '127.0.0.1', port, method, path, headers }, (reply) =>
        reply.pipe(response.writeHead(reply.statusCode, reply.headers)),
      );
      incoming.pipe(outgoing.on('error', () => response.destroy()));
    } else response.writeHead(proxy.outage[0], { 'content-type': proxy.outage[1] }).end(proxy.outage[2]);
  });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => listener.close().closeAllConnections());
  proxy.url = `http://127.0.0.1:${listener.address().port}`;
  return proxy;
}

describe.skipIf(CHROMIUM === undefined)('the dashboard states only what it knows (in Chromium)', () => {
  it('gives no all-clear for jobs and searches that the access token only partly covers', async () => {
    const { server } = await running({ auth });
    const pawl = await client(server.url, { token: 'admin' });
    await fail(pawl, 'report');
    await pawl.oncePer('healthy', MONDAY, () => {});
    const page = await BrowserPage.open(`${server.url}/#view=jobs`);
    await signIn(page, 'deploy');
    expect(await waitForText(page, '#jobs', 'other jobs may be failing')).not.toContain('No job has run');
    await page.click('#forget');
    await signIn(page, 'heal');
    await waitForText(page, '#jobs', 'healthy', 'other jobs may be failing');
    await page.evaluate("location.hash = 'find=report'");
    await waitForText(page, '#empty', 'matches “report” among the locks that you may read');
    await page.click('#forget');
    await page.click('#to-jobs');
    await signIn(page, 'admin');
    expect(await waitForText(page, '#jobs', '2 jobs')).not.toContain('may be failing');
  });

  it('turns "may be lost" directly into the loss, and dates it as noticed', async () => {
    const clock = new SimulatedClock();
    // On a real database, a lock without waiters is only cleaned up about 10 seconds later.
    const engine = Object.assign(memoryEngine({ clock }), { watchEndings: () => () => {} });
    const { url } = (await running({ clock, engine })).server;
    const { session } = (await ask(url, 'POST', '/v1/sessions', { ttlMs: 10_000 })).body;
    await ask(url, 'POST', '/v1/locks/x/acquire', { session, request: 'r', owner: { host: HOST, pid: '7' } });
    await clock.advance(6000);
    const page = await BrowserPage.open(url);
    await waitForText(page, '#attention', 'may be lost');
    await clock.advance(60_000);
    await until(async () => !(await page.text('#attention')).includes('may be lost'));
    expect(await page.text('#attention')).toMatch(
      /0 locks in use.*pid 7 lost the lock \(noticed \d s ago\)/s,
    );
    expect(await page.text('#rows')).toMatch(/lost it \(noticed \d s ago\)/);
    await page.click('#reasons a');
    await waitForText(page, '#timeline', 'Pawl noticed that the lease of', 'had expired');
  });

  it("shows a gap in the history if it hasn't seen who followed a forced release", async () => {
    const store = new MemoryStore();
    const { server } = await running({ engine: memoryEngine({ store }) });
    const engine = memoryEngine({ store });
    onTestFinished(() => engine.close());
    const [remote, direct] = [await client(server.url), await client(engine)];
    const { token } = await remote.acquire('x', { owner: { text: 'A' } });
    const second = direct.acquire('x', { owner: { text: 'B' } });
    await until(async () => (await remote.inspect('x')).waiting === 1);
    const third = (await client(server.url)).acquire('x', { owner: { text: 'C' } });
    await until(async () => (await remote.inspect('x')).waiting === 2);
    await remote.breakLock('x', { token, reason: 'stuck', by: 'me' });
    const page = await BrowserPage.open(`${server.url}/#lock=x`);
    expect(await waitForText(page, '#timeline', 'Then granted to', '· B')).not.toContain('in between');
    await (await second).release();
    await third;
    expect(await waitForText(page, '#timeline', '· C')).toMatch(
      /Granted to .*· C.*Others may have held the lock in between.*took the lock away from .*· A/s,
    );
  });

  it("says that the server can't be reached, whatever its proxy responds, and keeps the data of both tabs", async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    await pawl.acquire('held');
    await fail(pawl, 'report');
    const proxy = await proxyFor(server.port);
    const page = await BrowserPage.open(`${proxy.url}/#view=jobs`);
    await waitForText(page, '#job-rows', 'report');
    for (const outage of [
      [502, 'text/html', '<html><h1>502 Bad Gateway</h1></html>'],
      [503, 'text/plain', 'no healthy upstream'],
      [404, 'text/plain', '404 page not found'],
      [200, 'text/html', '<html>Down for maintenance</html>'],
    ]) {
      proxy.outage = undefined;
      await page.click('#to-locks');
      await waitForText(page, '#ready', 'Connected');
      await waitForText(page, '#rows', 'held');
      proxy.outage = outage;
      await page.click('#to-jobs');
      await waitForText(page, '#trouble', 'The server cannot be reached');
      expect(await page.text('#ready')).toBe('Unreachable');
      expect(await page.text('#job-rows')).toContain('report');
    }
    await page.click('#to-locks');
    await waitForText(page, '#rows', 'held');
  });

  it('does not call a request failed if its outcome is unknown, and forgets the message at sign-out', async () => {
    const { server } = await running({ auth });
    await (await client(server.url, { token: 'admin' })).acquire('x');
    const proxy = await proxyFor(server.port);
    const page = await BrowserPage.open(`${proxy.url}/#lock=x`);
    await signIn(page, 'admin');
    await waitForText(page, '#holders', 'Ask to finish');
    proxy.outage = [504, 'text/html', 'Gateway Timeout'];
    await page.click('.finish');
    await page.evaluate(
      "document.querySelector('#finish-submit').click(); document.querySelector('#finish').close()",
    );
    expect(await waitForText(page, '#outcome', 'may or may not')).not.toContain('failed');
    proxy.outage = undefined;
    await page.click('#forget');
    await waitForText(page, '#authentication', 'Sign in');
    expect(await page.text('#outcome')).toBe('');
  });

  it('shows why a job failed, and keeps its warning dismissed through a retry', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    await fail(pawl, 'cause', new TypeError('fetch failed', { cause: new Error('connect ECONNREFUSED') }));
    await fail(pawl, 'members', new AggregateError([new Error('no disk'), new Error('no route')]));
    await fail(pawl, 'object', { status: 429, message: 'slow down' });
    await fail(pawl, 'retried', new Error('first try'), { takeOver: true });
    const page = await BrowserPage.open(server.url);
    await waitForText(
      page,
      '#reasons',
      'fetch failed: connect ECONNREFUSED',
      'no disk; no route',
      '429: slow down',
    );
    await page.click('[aria-label="Dismiss the warning about retried"]');
    await fail(pawl, 'retried', new Error('second try'), { takeOver: true });
    await fail(pawl, 'marker');
    expect(await waitForText(page, '#reasons', 'marker')).not.toContain('second try');
    await page.click('#restore');
    await waitForText(page, '#reasons', 'second try');
  });

  it('shows whole names and pids on a wide screen, and finds each text that it shows', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    const owner = (pid: string) => ({ host: HOST, pid, text: 'nightly', queue: 'mail' });
    const [name, other] = [1, 2].map((i) => `${'tenant/acme-corporation/'.repeat(4)}${i}`);
    const { token } = await pawl.acquire(name, { owner: owner('11') });
    await pawl.acquire(other, { owner: owner('111') });
    await pawl.acquire('\u200b', { owner: {} });
    await pawl
      .oncePer(`${name}-job`, MONDAY, () => Promise.reject('no luck'), { owner: owner('5') })
      .catch(() => {});
    (await client(server.url)).acquire(name, { owner: owner('22') }).catch(() => {});
    await until(async () => (await pawl.inspect(name)).waiting === 1);
    const page = await BrowserPage.open(server.url);
    await page.resize(1280);
    const isCut =
      "[...document.querySelectorAll('.lock-name, td.holder')].some((a) => a.scrollWidth > a.clientWidth)";
    await waitForText(page, '#rows', '\\u{200b}');
    expect([await page.evaluate(isCut), await page.text('#reasons')]).toEqual([
      false,
      expect.stringContaining('pid 5'),
    ]);
    const holder = await page.text(`#rows [data-key="${name}"] .holder`);
    await page.click('#to-jobs');
    await waitForText(page, '#job-rows', 'pid 5');
    expect(await page.evaluate(isCut)).toBe(false);
    await page.evaluate(`location.hash = 'lock=${name}'`);
    const waiter = await waitForText(page, '#waiters b', 'pid 22');
    const copied = [holder, waiter, await page.text('#holders .token')];
    await page.click('.break');
    copied.push(await page.text('#break-process'), await page.text('#break-lock'));
    expect(copied).toContain(`token ${token}`);
    const found = async (search: string) =>
      (await ask(server.url, 'GET', `/v1/overview?${new URLSearchParams({ search })}`)).body.locks.map(
        (lock) => lock.name,
      );
    for (const text of copied) expect(await found(text), text).toEqual([name]);
    expect(await found('\\u{200b}')).toEqual(['\u200b']);
  });

  it('says that nothing renews a lease without a session, and does not warn about it', async () => {
    const clock = new SimulatedClock();
    const { url } = (await running({ clock, engine: memoryEngine({ clock }) })).server;
    await ask(url, 'POST', '/v1/locks/x/acquire', { ttlMs: 60_000 });
    await ask(url, 'POST', '/v1/locks/y/acquire', { ttlMs: 60_000, request: crypto.randomUUID() });
    const page = await BrowserPage.open(`${url}/#lock=x`);
    expect(await waitForText(page, '#holders', 'This lease ends in', 'nothing renews it')).not.toContain(
      'Renewed',
    );
    await clock.advance(40_000);
    await page.click('#to-locks');
    expect(await waitForText(page, '#rows', 'ends in')).not.toContain('renewed');
    expect(await page.text('#attention')).toContain('Nothing needs attention');
  });

  it('leaves a page of locks that is gone, and measures the reason for a break as the server does', async () => {
    const { server } = await running();
    await (await client(server.url)).acquire('x');
    const page = await BrowserPage.open(server.url);
    await waitForText(page, '#rows', 'x');
    await page.evaluate("location.hash = 'from=500'");
    await until(async () => (await page.evaluate('location.hash')) === '#all');
    await page.click('#rows a');
    await waitForText(page, '#holders', 'Break the lock of');
    await page.click('.break');
    await page.enter('#break-by', 'anna');
    await page.enter('#break-reason', 'ü'.repeat(257));
    expect(await page.text('#break-problem')).toBe('The reason is too long. Shorten it by 2 bytes.');
    expect(await page.evaluate("document.querySelector('#break-form').checkValidity()")).toBe(false);
    await page.enter('#break-reason', 'ü'.repeat(256));
    await page.click('#break-submit');
    await waitForText(page, '#outcome', 'has lost the lock');
  });
});
