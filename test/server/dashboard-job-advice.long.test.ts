import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { hashToken } from '../../src/server/index.ts';
import { BrowserPage, CHROMIUM, takePictures, waitForText } from './browser.ts';
import { confirm, dueSoon, openDialog, row, service, submit } from './job-service.ts';
import { ask, until } from './setup.ts';

const DAY = 86_400_000;
const REPEAT = { onCrash: 'repeat' } as const;
const SKIP = { onCrash: 'skip' } as const;
const fail = () => Promise.reject(new Error('no disk'));
const daysAgo = (days: number) => (Math.floor(Date.now() / DAY) - days) * DAY;
const optionsOf = (page: BrowserPage, id: string) =>
  page.evaluate<string[]>(`[...document.getElementById('${id}').options].map(({ value }) => value)`);
const untilSilent = (page: BrowserPage) => until(async () => (await page.text('#outcome')) === '');

describe.skipIf(CHROMIUM === undefined)("the dashboard's advice about jobs (in Chromium)", () => {
  it('runs the failed tick of a job without pollMs again, from the button of its warning', async () => {
    const { url, pawl } = await service();
    const ticks: number[] = [];
    pawl.every('report', dueSoon(), (_, tick) => (ticks.push(+tick) === 1 ? fail() : undefined), SKIP);
    const page = await BrowserPage.open(url);
    await waitForText(page, '#reasons', 'run that tick again', 'Run again …');
    await takePictures(page, 'advice');
    await page.click('#reasons .advised');
    expect(await waitForText(page, '#operate', '(failed)')).not.toContain('restart');
    await confirm(page);
    await waitForText(page, '#job', 'has succeeded');
    expect(ticks).toEqual([ticks[0], ticks[0]]);
    await untilSilent(page);
    await page.evaluate("location.hash = '#view=jobs'");
    expect(await waitForText(page, row('report'), 'Waiting', 'succeeded after')).not.toMatch(
      /failed|no disk/,
    );
  });

  it('says why a stopped job cannot run, restarts it with a skip, and then offers each skipped tick', async () => {
    const { url, pawl, job, abandon } = await service();
    const settings = { ...REPEAT, catchUpMs: DAY };
    await abandon('bill', 57 * DAY, DAY, settings);
    const page = await BrowserPage.open(`${url}/#view=jobs`);
    await waitForText(page, row('bill'), 'Stopped', 'Skip what it owes …');
    await takePictures(page, 'stopped-row');
    await page.click(`${row('bill')} .advised`);
    await waitForText(page, '#operate', 'gives up its ticks');
    await page.press('Escape');
    expect(await waitForText(page, '#job', 'You can’t run it. The job has stopped')).not.toContain('pawl ');
    await takePictures(page, 'stopped');
    await page.click('[data-action=run]');
    expect(await page.text('#operate')).toBe('');

    await submit(page, 'skip');
    await waitForText(page, '#outcome', 'no longer owes its ticks');
    await waitForText(page, '#job', 'Waiting', 'its instances sleep', 'restart one of them');
    expect(await waitForText(page, '#ticks', 'who gave the name "ada"')).not.toContain('says:');
    await openDialog(page, 'run');
    const skipped = Array.from({ length: 57 }, (_, days) => String(daysAgo(days)));
    expect(await optionsOf(page, 'operate-tick')).toEqual(skipped);
    await page.enter('#operate-tick', String(daysAgo(30)));
    await confirm(page);
    await waitForText(page, '#outcome', 'Restart one instance');
    await waitForText(page, '#job', '"ada" (not verified) has asked for a run');
    pawl.every('bill', DAY, () => {}, settings);
    await expect.poll(async () => (await job('bill')).lastExtraRun?.tickMs).toBe(daysAgo(30));
  });

  it('removes a retired job, and says so even after a reload', async () => {
    const { url, job, abandon } = await service();
    await abandon('retired', 3 * DAY, DAY, REPEAT);
    const page = await BrowserPage.open(url);
    expect(await waitForText(page, '#reasons', 'is late', 'Remove …')).not.toContain('pawl ');
    await page.click('#reasons .advised');
    await waitForText(page, '#operate', 'drops the ticks that it owes');
    await takePictures(page, 'remove');
    await page.click('#operate-submit');
    await waitForText(page, '#outcome', 'You have removed the job.');
    expect(await job('retired')).toBeUndefined();
    await waitForText(page, '#job', 'This job has been removed');
    await page.evaluate('location.reload()');
    await untilSilent(page);
    expect(await waitForText(page, '#lock', 'This job has been removed')).not.toContain('No holder');
  });

  it("doesn't remove a job that an instance has run while the dialog was open", async () => {
    const { url, pawl, job, abandon } = await service();
    await abandon('alive', 3 * DAY, DAY, REPEAT);
    const page = await BrowserPage.open(`${url}/#lock=alive`);
    await openDialog(page, 'remove');
    pawl.every('alive', DAY, () => {}, REPEAT);
    await until(async () => (await job('alive')).lastRun !== null);
    await page.click('#operate-submit');
    await waitForText(page, '#operate-problem', 'an instance still has it');
    expect(await job('alive')).toBeDefined();
  });

  it('names the missing permission in the warning, the list and the page of a job', async () => {
    const permissions = [{ prefix: '', rights: ['read'] }];
    const { url, pawl } = await service({
      auth: [{ name: 'viewer', sha256: hashToken('viewer'), permissions }],
    });
    pawl.every('report', dueSoon(), fail, SKIP);
    const page = await BrowserPage.open(url);
    await waitForText(page, '#authentication', 'Sign in');
    await page.enter('#token', 'viewer');
    await page.click('#authentication button');
    for (const [hash, part] of [
      ['all', '#reasons'],
      ['view=jobs', row('report')],
      ['lock=report', '#job'],
    ]) {
      await page.evaluate(`location.hash = '${hash}'`);
      expect(await waitForText(page, part, 'no disk', 'You need the break permission')).not.toContain('…');
    }
  });

  it('offers the tick that a pause has skipped, although no instance has been awake to record it', async () => {
    const { url, pawl, instance, job, abandon } = await service();
    await abandon('mail', DAY, DAY, SKIP);
    await (await instance(DAY)).pauseJob('mail');
    const page = await BrowserPage.open(`${url}/#lock=mail`);
    await waitForText(page, '#job', 'You can’t run it. The job is paused.');
    await submit(page, 'resume');
    await openDialog(page, 'run');
    await waitForText(page, '#operate', '(skipped by a pause)');
    expect(await optionsOf(page, 'operate-tick')).toEqual([String(daysAgo(0))]);
    await confirm(page);
    await waitForText(page, '#outcome', 'You have asked');
    pawl.every('mail', DAY, () => {}, SKIP);
    await expect.poll(async () => (await job('mail')).lastExtraRun?.tickMs).toBe(daysAgo(0));
  });

  it.for([
    ['a period', DAY, () => String(daysAgo(0))],
    ['a function', (after: Date) => new Date((Math.floor(+after / DAY) + 1) * DAY), () => ''],
  ] as const)('runs the tick that it offers for a late job whose schedule is %s', async ([, when, offer]) => {
    const { url, pawl, job, abandon } = await service();
    await abandon('late', 3 * DAY, when, SKIP);
    const page = await BrowserPage.open(`${url}/#lock=late`);
    await openDialog(page, 'run');
    expect(await optionsOf(page, 'operate-tick')).toEqual([offer()]);
    await confirm(page);
    await waitForText(page, '#outcome', 'You have asked');
    const ticks: number[] = [];
    pawl.every('late', when, (_, tick) => void ticks.push(+tick), SKIP);
    await waitForText(page, '#ticks', 'Succeeded', 'requested by');
    expect([ticks, (await job('late')).request]).toEqual([[daysAgo(0)], undefined]);
  });

  it('shows when a job retries, and that it is late once its only instance is gone', async () => {
    const { url, instance, job, abandon } = await service();
    const settings = { ...REPEAT, catchUpMs: 9 * DAY, overdueAfterMs: 20_000 };
    const [old, live] = [await instance(DAY), await instance()];
    for (const name of ['gone', 'retried']) await abandon(name, 2 * DAY, DAY, settings);
    old.every('gone', DAY, fail, settings);
    live.every('retried', DAY, fail, settings);
    await until(async () => (await job('gone')).lastRun !== null);
    await old.close();
    const page = await BrowserPage.open(`${url}/#view=jobs`);
    await waitForText(page, row('gone'), 'Late', 'Check that an instance has this job');
    await waitForText(page, row('retried'), 'Retrying', 'next attempt, which is due by 2');
  });

  it('shows a job whose slow runs always throw as failed during the next run', async () => {
    const { url, pawl } = await service();
    pawl.every('slow', 4000, () => sleep(3000).then(fail), { ...SKIP, overdueAfterMs: 3500 });
    const page = await BrowserPage.open(`${url}/#lock=slow`);
    const text = await waitForText(page, '#job', 'Failed', 'no disk', 'has been running it');
    expect(text).toContain('You can’t run or remove it. The job is running now.');
    expect(text).not.toContain('hangs');
  });
});

describe.skipIf(CHROMIUM === undefined)("the dashboard's messages about jobs (in Chromium)", () => {
  it("doesn't replace the pause that a colleague has made while the dialog was open", async () => {
    const { url, job, abandon } = await service();
    await abandon('bill', 0, DAY, REPEAT);
    const page = await BrowserPage.open(`${url}/#lock=bill`);
    await openDialog(page, 'pause');
    await ask(url, 'POST', '/v1/locks/bill/pause-job', { by: 'bob', reason: 'wrong prices' });
    await page.enter('#operate-reason', 'maintenance');
    await confirm(page);
    const problem = await waitForText(page, '#operate-problem', 'already paused', '"bob"', 'wrong prices');
    expect(problem).not.toContain('says:');
    expect((await job('bill')).pause.reason).toBe('wrong prices');
  });

  it('pauses without a reason, extends that pause, and drops its message when a colleague resumes', async () => {
    const { url, pawl, job, abandon } = await service();
    await abandon('bill', 0, DAY, REPEAT);
    const page = await BrowserPage.open(`${url}/#lock=bill`);
    const hoursLeft = async () => Math.round(((await job('bill')).pause.untilMs - Date.now()) / 3_600_000);
    await openDialog(page, 'pause');
    await page.enter('#operate-for', String(DAY / 4));
    await confirm(page);
    await waitForText(page, '#job', 'Extend the pause');
    expect(await hoursLeft()).toBe(6);
    await openDialog(page, 'pause');
    expect(await optionsOf(page, 'operate-for')).toEqual(['', ...[DAY / 4, DAY, 7 * DAY].map(String)]);
    await page.enter('#operate-for', String(DAY));
    await confirm(page);
    await expect.poll(hoursLeft).toBe(24);
    await waitForText(page, '#outcome', 'You have paused the job until 2');
    await pawl.resumeJob('bill');
    await untilSilent(page);
  });

  it('says what a resumed job owes now, and not what it owed when the dialog opened', async () => {
    const { url, pawl, job, abandon } = await service();
    await abandon('bill', 0, 1000, { ...REPEAT, catchUpMs: DAY });
    await pawl.pauseJob('bill');
    const page = await BrowserPage.open(`${url}/#lock=bill`);
    await openDialog(page, 'resume');
    const owed = (await job('bill')).owedTicks + 2;
    const countIn = async (part: string) => Number(/runs the (\d+) ticks/.exec(await page.text(part))?.[1]);
    await expect.poll(() => countIn('#operate-effect')).toBeGreaterThanOrEqual(owed);
    await confirm(page);
    await expect.poll(() => countIn('#outcome')).toBeGreaterThanOrEqual(owed);
    await pawl.pauseJob('bill');
    await untilSilent(page);
  });

  it('says that a request has expired, on the card and in the history, and drops its own message', async () => {
    const { url, abandon } = await service();
    await abandon('mail', DAY, DAY, SKIP);
    const page = await BrowserPage.open(`${url}/#lock=mail`);
    await openDialog(page, 'run');
    // The page's own request would take a minute to expire.
    await page.evaluate(`{
      const send = fetch;
      fetch = (path, init) => send(path, init.body ? { ...init, body: JSON.stringify({ ...JSON.parse(init.body), waitMs: 3000 }) } : init);
    }`);
    await confirm(page);
    await waitForText(page, '#outcome', 'You have asked for a run');
    await waitForText(page, '#job', 'has expired, because no instance took it');
    await waitForText(page, '#ticks', 'Request expired', '"ada"');
    expect(await page.text('#outcome')).toBe('');
  });

  it('names no duration for a job whose only run was lost', async () => {
    const { url } = await service();
    await ask(url, 'POST', '/v1/locks/crashed/acquire', { ttlMs: 200, tick: { atMs: 1 } });
    const page = await BrowserPage.open(`${url}/#lock=crashed`);
    expect(await waitForText(page, '#ticks', 'Lost its lock')).not.toMatch(/longest|0\.0 ms/);
  });

  it("finds jobs by their status and the rest of their row, and not by Pawl's own labels", async () => {
    const { url, pawl, job } = await service();
    for (const name of ['a', 'b'])
      pawl.every(name, '0 3 1 * *', () => {}, { ...SKIP, timezone: 'Asia/Tokyo' });
    pawl.every('c', dueSoon(), fail, SKIP);
    await until(async () => (await job('c'))?.status === 'failed');
    await pawl.pauseJob('b', { reason: 'legal hold' });
    const page = await BrowserPage.open(`${url}/#view=jobs`);
    await waitForText(page, row('b'), 'Paused');
    const found = () =>
      page.evaluate(
        "[...document.querySelectorAll('#job-rows tr')].map(({ dataset }) => dataset.key).join('')",
      );
    const searches = {
      Paused: 'b',
      cron: '',
      failed: 'c',
      time: '',
      tokyo: 'ba',
      'no disk': 'c',
      legal: 'b',
    };
    for (const [search, names] of Object.entries(searches)) {
      await page.enter('#find-job', search);
      await expect.poll(found, { message: search }).toBe(names);
    }
  });
});
