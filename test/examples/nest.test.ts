import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'pawl';
import { describe, expect, it, onTestFinished } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { Application } from './application.ts';
import { ENDLESS, SLOW, WORKING } from './faults.ts';
import { followReadme } from './readme.ts';

describe.skipIf(!havePostgres())('examples/nest', () => {
  const app = new Application('examples/nest');

  it('S7: bills all usage once, although instances are killed and paused during the job', async () => {
    const { url, rows } = await app.database();
    const start = (env = {}) => app.start({ DATABASE_URL: url, ...env });
    const invoices = async () =>
      (await rows('SELECT cents FROM invoice ORDER BY id')).map((row) => row.cents);

    const doomed = await start(ENDLESS);
    expect(await doomed.post('/usage', { cents: 100 })).toMatchObject({ status: 201 });
    await doomed.says(WORKING);
    const paused = await start(SLOW);
    await doomed.kill();

    await paused.says(WORKING);
    paused.pause();
    const [one, other] = await Promise.all([start(), start()]);
    await expect.poll(invoices).toEqual([100]);
    paused.resume();
    await paused.says('refused token');
    await paused.kill();
    expect(await invoices()).toEqual([100]);

    await one.post('/usage', { cents: 20 });
    await expect.poll(invoices).toEqual([100, 20]);
    await Promise.all([one.kill('SIGTERM'), other.kill('SIGTERM')]);
    expect(await invoices()).toEqual([100, 20]);
  });

  it('ends each job and frees its lock, through 10 rolling restarts under load', async () => {
    const { url, rows } = await app.database();
    // This test allows no warning, but the builds of other examples can stall an instance for most of the example's short TTL.
    const main = app.read('dist/main.js');
    expect(main).toContain('ttlMs: 5000');
    writeFileSync(join(app.folder, 'dist/long-ttl.js'), main.replace('ttlMs: 5000', 'ttlMs: 60_000'));
    const start = () => app.start({ DATABASE_URL: url, WORK_MS: '1000' }, 'exec node dist/long-ttl.js');
    const pawl = await connect(url);
    onTestFinished(() => pawl.close());
    const startedAtMs = Date.now();
    const all = await Promise.all([start(), start()]);
    const serving = [...all];
    let isLoaded = true;
    const load = (async () => {
      // An instance that is shutting down may refuse the connection.
      for (let i = 0; isLoaded; i += 1, await sleep(50))
        await serving[i % serving.length].post('/usage', { cents: 1 }).catch(() => {});
    })().finally(() => serving.splice(0));
    onTestFinished(() => {
      isLoaded = false;
    });
    const works = ({ output }) => output.split(WORKING).length - 1;

    for (let round = 0; round < 10; round += 1) {
      const before = serving.map(works);
      const busy = () => serving.findIndex((replica, i) => works(replica) > before[i]);
      await expect.poll(busy, { interval: 20 }).not.toBe(-1);
      const [old] = serving.splice(busy(), 1);
      await old.kill('SIGTERM');
      const [, pid] = /\[Nest\] (\d+)/.exec(old.output);
      expect((await pawl.inspect('billing')).holders.map(({ owner }) => owner.pid)).not.toContain(pid);
      all.push(await start());
      serving.push(all.at(-1));
    }
    isLoaded = false;
    await load;
    await expect.poll(() => rows('SELECT id FROM usage WHERE NOT billed')).toEqual([]);
    await Promise.all(all.map((replica) => replica.kill('SIGTERM')));

    const invoices = await rows('SELECT cents FROM invoice');
    const alarms = all.flatMap(({ output }) => output.match(/^.*(ERROR|\[Pawl\]).*$/gm) ?? []);
    // On a busy machine, a run can outlast its period of two seconds.
    expect(alarms.filter((line) => !/is still running|has missed its ticks/.test(line))).toEqual([]);
    expect(invoices).toHaveLength(all.reduce((sum, replica) => sum + works(replica), 0));
    expect(invoices.length).toBeLessThanOrEqual(Math.ceil((Date.now() - startedAtMs) / 2000));
    expect(await rows('SELECT id FROM usage')).toHaveLength(
      invoices.reduce((sum, { cents }) => sum + cents, 0),
    );
  });

  it('works as its README says', () => followReadme(app, { prints: [/"cents":100\b/] }));
});
