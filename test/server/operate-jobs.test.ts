/** Operating a job through a lock server, over HTTP and from a client. */

import { describe, expect, it } from 'vitest';
import { hashToken } from '../../src/server/index.ts';
import { registerEarlier } from '../support/earlier-schedule.ts';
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
    expect(logged()[0]).toMatchObject({ event: 'jobRunRequested', by: 'ops', request });
  });

  it.each(['pause-job', 'resume-job', 'run-job'])(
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
