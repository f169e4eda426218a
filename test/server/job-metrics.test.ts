import { expect, it } from 'vitest';
import { hashToken } from '../../src/server/index.ts';
import { MAX_NAMED_JOBS } from '../../src/server/job-metrics.ts';
import { ask, client, running } from './setup.ts';

it('names a limited number of jobs, and only those that the scrape may read', async () => {
  const auth = [
    ['all', ''],
    ['team', 'team/'],
  ].map(([name, prefix]) => ({ name, sha256: hashToken(name), permissions: [{ prefix, rights: ['read'] }] }));
  const { server, engine } = await running({ auth });
  const pawl = await client(engine);
  for (const name of [...Array.from({ length: MAX_NAMED_JOBS + 1 }, (_, i) => `job-${i}`), 'team/"a"\\b'])
    await pawl.oncePer(name, { exactly: 1 }, () => Promise.reject(new Error('no luck'))).catch(() => {});
  const scrape = async (token: string) =>
    String(
      (await ask(server.url, 'GET', '/metrics', undefined, { authorization: `Bearer ${token}` })).body.text,
    ).match(/^pawl_store_job(_needs_attention|s_unnamed).*/gm);
  const all = await scrape('all');
  expect([all.length, all.at(-1)]).toEqual([MAX_NAMED_JOBS + 1, 'pawl_store_jobs_unnamed 2']);
  expect(await scrape('team')).toEqual([
    String.raw`pawl_store_job_needs_attention{name="team/\"a\"\\b",status="failed",failed="true",overdue="false"} 1`,
    `pawl_store_jobs_unnamed ${MAX_NAMED_JOBS + 1}`,
  ]);
});
