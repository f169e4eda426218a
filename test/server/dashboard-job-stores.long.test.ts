import { Redis } from 'ioredis';
import { expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { Bench } from '../cli/cli.ts';
import { urlOf } from '../engines/store-url.ts';
import { haveStore, startStore } from '../releases/test-stores.ts';
import { registerEarlier } from '../support/earlier-schedule.ts';
import { quoted } from '../support/shell.ts';
import { BrowserPage, CHROMIUM, waitForText } from './browser.ts';
import { confirm, openDialog, submit } from './job-service.ts';

const bench = new Bench();
const DAY = 86_400_000;
const SETTINGS = { onCrash: 'repeat', catchUpMs: 30 * DAY, pollMs: 1000 } as const;

it.skipIf(CHROMIUM === undefined).for(['postgres', 'mysql', 'mongodb', 'redis'].filter(haveStore))(
  'J9, J10: on %s, the pages of two servers pause, skip, resume, run and remove one job',
  { timeout: 240_000 },
  async (kind) => {
    await using store = await startStore(kind);
    const db = urlOf(store);
    await using operator = await connect(db, { log() {} });
    const job = async () => (await operator.inspect('bill')).job;
    const lastMs = Math.floor(Date.now() / DAY) * DAY;
    await operator.skipJob('bill', { through: lastMs - 3 * DAY, create: true });
    const open = async () => BrowserPage.open(`${(await bench.serve('--db', db)).url}/#lock=bill`);
    const [first, second] = [await open(), await open()];

    await openDialog(second, 'pause');
    await submit(first, 'pause');
    await waitForText(first, '#outcome', 'You have paused');
    await confirm(second);
    await waitForText(second, '#operate-problem', 'already paused');
    await second.press('Escape');

    const ticks: number[] = [];
    await using instance = await connect(db, { log() {} });
    instance.every('bill', DAY, (_, tick) => void ticks.push(+tick), SETTINGS);
    await waitForText(second, '#job', 'Paused', '3 ticks owed');
    await submit(second, 'skip');
    await waitForText(first, '#ticks', 'Skipped by an operator');
    await submit(first, 'resume');
    await waitForText(second, '#job', 'Waiting');

    await openDialog(second, 'run');
    await second.enter('#operate-tick', String(lastMs - DAY));
    await confirm(second);
    await waitForText(first, '#job', 'has succeeded');
    expect(ticks).toEqual([lastMs - DAY]);

    await instance.close();
    await submit(first, 'remove');
    await waitForText(second, '#job', 'This job has been removed');
    expect(await job()).toBeUndefined();
  },
);

it.skipIf(!haveStore('redis'))(
  'pawl jobs prints a command without the password of its store, which still works as printed',
  async () => {
    await using store = await startStore('redis');
    const admin = new Redis(urlOf(store));
    await admin
      .call('ACL', 'SETUSER', 'app', 'on', '>hunter2', '~*', '&*', '+@all')
      .finally(() => admin.disconnect());
    const db = urlOf(store).replace('//', '//app:hunter2@');
    await registerEarlier(db, 57 * DAY, ['bill', DAY, SETTINGS]);
    const shell = async (line: string) =>
      (await bench.shell(`export PAWL_DB=${quoted(db)}; pawl() { $PAWL "$@"; }; ${line}`).ended).stdout;
    const output = await shell('pawl jobs');
    expect(output).toMatch(/^bill +stopped/m);
    expect(output + (await shell(/^ {2}pawl .*$/m.exec(output)?.[0] ?? ''))).not.toContain('hunter2');
    expect(await shell('pawl jobs')).toMatch(/^bill +waiting/m);
  },
);
