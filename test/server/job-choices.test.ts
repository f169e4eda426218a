import { expect, it } from 'vitest';
import { storeRecords } from '../support/stored-jobs.ts';
import { service } from './job-service.ts';
import { ask } from './setup.ts';

const DAY = 86_400_000;
const ROUTES = {
  pause: 'pause-job',
  resume: 'resume-job',
  run: 'run-job',
  skip: 'skip-job',
  remove: 'reset-job',
};
const pageOf = async (url: string) => (await ask(url, 'GET', '/v1/timeline?lock=job')).body;
const post = (url: string, route: string, fields = {}) => ask(url, 'POST', `/v1/locks/job/${route}`, fields);

type Service = Awaited<ReturnType<typeof service>>;
const left =
  (days: number, settings = {}) =>
  ({ abandon }: Service) =>
    abandon('job', days * DAY, DAY, { onCrash: 'repeat', ...settings });

const JOBS: Record<string, (service: Service) => Promise<unknown>> = {
  new: left(0),
  late: left(3),
  stopped: left(9, { catchUpMs: DAY }),
  'stopped by a wrong clock': left(-9),
  paused: (each) => left(3)(each).then(() => each.pawl.pauseJob('job')),
  asleep: (each) => left(3)(each).then(() => each.pawl.skipJob('job')),
  requested: (each) => left(3)(each).then(() => post(each.url, 'run-job')),
  running: ({ url }) => post(url, 'acquire', { ttlMs: 60_000, tick: { atMs: 1 } }),
  'from 0.12.0': ({ store }) =>
    storeRecords(store, { 'job/job': { format: 2, firstMs: 1, takeOver: false } }),
};

it.each(Object.keys(JOBS))(
  'the page of a job that is %s offers exactly what the store accepts',
  async (state) => {
    for (const [verb, route] of Object.entries(ROUTES)) {
      const started = await service();
      await JOBS[state](started);
      const { refusals, ticks, asleep } = (await pageOf(started.url)).choices;
      const fields =
        verb === 'run' ? { tickMs: ticks.at(-1)?.tickMs, waitMs: asleep ? 1000 : undefined } : {};
      const { status } = await post(started.url, route, fields);
      expect(status === 200, verb).toBe(refusals[verb] === undefined);
      expect(refusals.run ?? '').not.toMatch(/"pawl |says:/);
    }
  },
);

it('J9: refuses a pause or a resume that names another pause than the current one', async () => {
  const started = await service();
  const { url, pawl, job } = started;
  await left(0)(started);
  const seen = async () => ({ pauseId: (await pageOf(url)).choices.pauseId });
  const unpaused = await seen();
  await pawl.pauseJob('job', { reason: 'audit' });
  const audit = await seen();
  await pawl.pauseJob('job', { reason: 'legal hold' });
  for (const route of ['pause-job', 'resume-job'])
    for (const fields of [unpaused, audit])
      expect((await post(url, route, fields)).body.detail).toMatch(/already paused.*legal hold/);
  const current = await seen();
  expect((await post(url, 'resume-job', current)).status).toBe(200);
  expect((await post(url, 'pause-job', current)).body.detail).toContain('no longer paused');
  expect((await job('job')).status).toBe('waiting');
});
