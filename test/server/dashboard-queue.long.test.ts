import { describe, expect, it } from 'vitest';
import { BrowserPage, CHROMIUM, takePictures, waitForText } from './browser.ts';
import { heldUpSemaphore, longQueue } from './queues.ts';
import { client, running, until } from './setup.ts';

/** Force-releases the first holder. @param promised what the dialog must say beforehand */
async function breakFirst(page: BrowserPage, promised: string): Promise<void> {
  await waitForText(page, '#holders', 'Break the lock');
  await page.click('.break');
  await waitForText(page, '#break', promised);
  await page.enter('#break-by', 'anna');
  await page.enter('#break-reason', 'hangs');
  await page.click('#break-submit');
  await until(async () => (await page.text('#break')) === '');
}

describe.skipIf(CHROMIUM === undefined)("the queue on a lock's page (in Chromium)", () => {
  it('shows which limit holds up a semaphore, and who gets a permit after a forced release', async () => {
    const { url } = (await running()).server;
    const pawl = await client(url);
    await heldUpSemaphore(pawl, 'exports');
    const page = await BrowserPage.open(`${url}/#lock=exports`);
    expect(await waitForText(page, '#waiters', 'holds up the queue', ' s')).toMatch(
      /small, with a limit of 2, for \d+ s.*large, with a limit of 5/s,
    );
    await takePictures(page, 'held-up');
    await breakFirst(page, 'has a limit of 2, and 2 permits stay in use');
    expect((await pawl.inspect('exports')).waiting).toBe(2);
    await waitForText(page, '#holders', '2 of 5');
    await breakFirst(page, 'tenant=small, gets the lock immediately, together with at least 1 more');
    expect((await pawl.inspect('exports')).waiting).toBe(0);
  });

  it('promises a writer nothing while another reader stays, or while it needs another lock', async () => {
    const { url } = (await running()).server;
    const pawl = await client(url);
    for (const name of ['a', 'a', 'b']) await pawl.acquire(name, { mode: 'shared' });
    pawl.acquireAll(['a', 'b']).catch(() => {});
    const page = await BrowserPage.open(`${url}/#lock=a`);
    await breakFirst(page, 'still has to wait for 1 other holder');
    await waitForText(page, '#holders', 'shared by 1');
    await breakFirst(page, 'Nobody gets this one until the others are free too');
    await waitForText(page, '#waiters', '1 waiting', 'waiting for another lock');
  });

  it("pages through a queue and finds a tenant behind 200 others, and its polls don't repeat that", async () => {
    const { url } = (await running()).server;
    await longQueue(await client(url), 'agents', 200);
    const page = await BrowserPage.open(`${url}/#lock=agents`);
    const places = () =>
      page.evaluate<string[]>(
        "[...document.querySelectorAll('#waiters li')].map((each) => each.dataset.place)",
      );
    await waitForText(page, '#waiters', 'and 191 more');
    await page.click('#waiters [rel=next]');
    await waitForText(page, '#waiters', 'and 141 more');
    expect((await places())[0]).toBe('11');
    await page.enter('#find-waiter', 'acme');
    await waitForText(page, '#waiters', '1 waiter matches', 'tenant=acme');
    expect(await places()).toEqual(['201']);
    await takePictures(page, 'queue');

    const requests = (path: string) =>
      page.evaluate<number>(
        `performance.getEntriesByType('resource').filter(({ name }) => name.includes('${path}')).length`,
      );
    const polls = await requests('v1/timeline');
    await until(async () => (await requests('v1/timeline')) >= polls + 2);
    expect(await requests('v1/lock/waiters')).toBe(2);
    await page.click('#reread');
    await until(async () => (await requests('v1/lock/waiters')) === 3);
  });

  it('leads from a holder to the lock that it is waiting for, and remembers the way back', async () => {
    const { url } = (await running()).server;
    const pawl = await client(url);
    await pawl.acquire('gpu', { owner: { host: 'other' } });
    await pawl.acquire('agent');
    pawl.acquire('gpu').catch(() => {});
    const page = await BrowserPage.open(`${url}/#view=jobs`);
    await waitForText(page, '#jobs', 'Jobs');
    await page.evaluate("location.hash = 'lock=agent'");
    await waitForText(page, '#holders', 'hold or wait for');
    await page.click('#holders a');
    await waitForText(page, '#rows', 'gpu');
    for (const step of ['history.back()', 'window.isOld = true; location.reload()']) {
      await page.evaluate(step);
      await until(
        async () =>
          (await page.evaluate('window.isOld')) === undefined && (await page.text('#holders')) !== '',
      );
      expect([await page.text('#leave'), await page.text('[aria-current=page]')]).toEqual([
        '← All jobs',
        'Jobs',
      ]);
    }
  });
});
