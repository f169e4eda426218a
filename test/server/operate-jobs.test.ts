/** Operating a job through a lock server, over HTTP and from a client. */

import { describe, expect, it } from 'vitest';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { registerEarlier } from '../support/earlier-schedule.ts';
import { storeLaterJob } from '../support/stored-jobs.ts';
import { ask, client, running } from './setup.ts';

const HOUR_MS = 3_600_000;
const MONTH_MS = 30 * 24 * HOUR_MS;
const auth = [{ name: 'ops', sha256: hashToken('ops'), permissions: [{ prefix: '', rights: ['admin'] }] }];

async function withJob() {
  const { server, entries } = await running({ auth });
  const pawl = await client(server.url, { token: 'ops' });
  const call = (method: string, action: string, body?: object) =>
    ask(server.url, method, `/v1/locks/bill/${action}`, body, { authorization: 'Bearer ops' });
  const logged = () => entries.filter(({ event }) => event.startsWith('job'));
  return {
    url: server.url,
    pawl,
    post: (action, body = {}) => call('POST', action, body),
    get: call.bind(null, 'GET'),
    logged,
  };
}

describe('over HTTP', () => {
  it('J9: a paused job grants no tick until it is resumed, and the log says who did both', async () => {
    const { post, logged } = await withJob();
    const acquire = (atMs: number) => post('acquire', { ttlMs: 60_000, tick: { atMs } });
    await post('release', (await acquire(1)).body);
    const { body } = await post('pause-job', { forMs: HOUR_MS, reason: '<b>wrong prices', by: 'ada' });
    const by = 'ops (says: "ada")';
    expect(body.job).toMatchObject({ status: 'paused', pause: { by, reason: '<b>wrong prices' } });
    expect(await acquire(2)).toMatchObject({ status: 409, body: { code: 'PAWL_TICK_DONE', paused: true } });
    expect((await post('resume-job')).body.job.status).toBe('waiting');
    expect((await acquire(2)).status).toBe(200);
    expect(logged()).toMatchObject([
      { event: 'jobPaused', lock: 'bill', by, reason: '<b>wrong prices', untilMs: body.job.pause.untilMs },
      { event: 'jobResumed', lock: 'bill', by: 'ops' },
    ]);
  });

  it('J10: a request that is sent twice runs once, and the history has its result', async () => {
    const { url, pawl, post, get, logged } = await withJob();
    const ticks = [];
    const settings = { onCrash: 'skip', pollMs: 1000 };
    await registerEarlier(url, MONTH_MS, ['bill', MONTH_MS, settings], { token: 'ops' });
    pawl.every('bill', MONTH_MS, (_, tick) => void ticks.push(+tick), settings);
    const history = async () => (await get('job-history')).body.ticks;
    await expect.poll(history).toMatchObject([{ outcome: 'succeeded' }]);
    const request = crypto.randomUUID();
    expect((await post('run-job', { request })).body).toMatchObject({ request });
    await expect.poll(history).toMatchObject([{ outcome: 'succeeded', request: { id: request } }, {}]);
    expect((await post('run-job', { request })).body.job.request).toBeUndefined();
    expect(ticks).toEqual([ticks[0], ticks[0]]);
    // The job's own record has forgotten the request once another one has run.
    await post('run-job');
    await expect.poll(history).toMatchObject([{ outcome: 'succeeded' }, { request: { id: request } }, {}]);
    expect((await post('run-job', { request })).body.job.request).toBeUndefined();
    expect((await post('run-job', { request, tickMs: ticks[0] - MONTH_MS })).body.detail).toContain(
      'new UUID',
    );
    expect(ticks).toHaveLength(3);
    expect(logged()[0]).toMatchObject({ event: 'jobRunRequested', by: 'ops', request });
  });

  it('J1: skip-job gives a job its start, and reset-job refuses doneTickMs instead of deleting the job', async () => {
    const { post, logged } = await withJob();
    expect((await post('skip-job', { throughMs: 5, create: true })).body.job.cursor).toEqual({
      doneMs: 5,
      tickMs: 5,
    });
    expect(await post('reset-job', { doneTickMs: 7 })).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining('skip-job') },
    });
    expect((await post('acquire', { ttlMs: 60_000, tick: { atMs: 5 } })).body.code).toBe('PAWL_TICK_DONE');
    expect(logged()).toMatchObject([{ event: 'jobSkipped', lock: 'bill', by: 'ops', doneMs: 5 }]);
  });

  it('J10: run-job refuses a job that sleeps, unless it has waitMs', async () => {
    const { url, post } = await withJob();
    await registerEarlier(url, MONTH_MS, ['bill', MONTH_MS, { onCrash: 'skip' }], { token: 'ops' });
    await post('skip-job');
    expect((await post('run-job')).body.detail).toContain('waitMs');
    expect((await post('run-job', { waitMs: 60_000 })).body.job.request).toMatchObject({ asleep: true });
  });

  it.each(['pause-job', 'resume-job', 'run-job', 'skip-job'])(
    '%s refuses an unknown job, and logs nothing',
    async (action) => {
      const { post, logged } = await withJob();
      expect(await post(action)).toMatchObject({
        status: 409,
        body: {
          code: 'PAWL_JOB_REFUSED',
          outcome: 'definite',
          detail: expect.stringContaining('is unknown'),
        },
      });
      expect(logged()).toEqual([]);
    },
  );

  it.each([{ forMs: -1 }, { forMs: '6h' }, { reason: '' }, { for: HOUR_MS }])(
    'pause-job rejects %j',
    async (body) => {
      const { pawl, post } = await withJob();
      await pawl.oncePer('bill', { exactly: 1 }, () => {});
      expect((await post('pause-job', body)).status).toBe(400);
      expect((await pawl.inspect('bill')).job.status).toBe('waiting');
    },
  );
});

it("logs a client's pause under the name of its access token, whatever it calls itself", async () => {
  const { pawl, logged } = await withJob();
  await pawl.oncePer('bill', { exactly: 1 }, () => {});
  await pawl.pauseJob('bill', { by: 'root' });
  expect(logged()).toMatchObject([{ event: 'jobPaused', by: 'ops (says: "root")' }]);
});

it('U3: lists a job of a later release as unknown, goes on with the others, and neither runs nor changes it', async () => {
  const store = new MemoryStore();
  await storeLaterJob(store, 'later');
  const { url } = (await running({ engine: memoryEngine({ store }) })).server;
  const logged = [];
  const pawl = await client(url, { log: ({ message }) => logged.push(message) });
  await pawl.oncePer('plain', { exactly: 1 }, () => {});
  const jobs = [{ name: 'later', status: 'unknown' }, { status: 'waiting' }];
  expect(await Array.fromAsync(pawl.jobs())).toMatchObject(jobs);
  expect(await Array.fromAsync(pawl.list())).toMatchObject(jobs.map((job) => ({ job })));
  for (const path of ['/v1/overview', '/v1/overview/jobs', '/v1/timeline?lock=later'])
    expect((await ask(url, 'GET', path)).status, path).toBe(200);
  await expect
    .poll(async () => (await ask(url, 'GET', '/metrics')).body.text)
    .toMatch(/_by_status\{state="unknown"\} 1/);

  for (const call of [
    () => pawl.oncePer('later', { exactly: 1 }, expect.unreachable),
    () => pawl.resetJob('later'),
  ])
    await expect(call()).rejects.toMatchObject({ code: 'PAWL_STORE_VERSION' });
  pawl.every('later', 1000, expect.unreachable, { onCrash: 'skip' });
  await expect.poll(() => logged.join()).toContain('Upgrade Pawl');
});

it('lets an instance rename a job with acquire and read for both names, and skip none of its ticks', async () => {
  const permissions = [
    { prefix: 'shop/', rights: ['acquire', 'read'] },
    { prefix: 'bank/', rights: ['read'] },
  ];
  const { url } = (await running({ auth: [...auth, { name: 'app', sha256: hashToken('app'), permissions }] }))
    .server;
  const operator = await client(url, { token: 'ops' });
  for (const name of ['shop/old', 'bank/old'])
    await operator.skipJob(name, { through: Date.now(), create: true });
  const errors = [];
  const pawl = await client(url, { token: 'app', log: ({ code }) => errors.push(code) });
  for (const [name, renamedFrom] of [
    ['shop/new', 'shop/old'],
    ['shop/stolen', 'bank/old'],
    ['bank/new', 'shop/old'],
  ])
    pawl.every(name, MONTH_MS, () => {}, { onCrash: 'skip', renamedFrom });
  await expect.poll(() => errors).toContain('PAWL_FORBIDDEN');
  const renames = () =>
    Array.fromAsync(operator.jobs(), ({ name, pause }) => `${name} ${pause?.renamedTo ?? 'stays'}`);
  await expect.poll(renames).toEqual(['bank/old stays', 'shop/new stays', 'shop/old shop/new']);
  await expect(pawl.skipJob('shop/new')).rejects.toMatchObject({ code: 'PAWL_FORBIDDEN' });
});
