import { describe, expect, it } from 'vitest';
import { havePostgres } from '../engines/postgres-server.ts';
import { Application } from './application.ts';
import { ENDLESS, SLOW, WORKING } from './faults.ts';
import { followReadme } from './readme.ts';

describe.skipIf(!havePostgres())('examples/nest', () => {
  const app = new Application('examples/nest');

  it('S7: bills all usage once, although replicas are killed and paused in the job', async () => {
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

  it('works as its README says', () => followReadme(app, { prints: [/"cents":100\b/] }));
});
