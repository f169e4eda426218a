import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import { connect } from '../../src/index.ts';
import { client, running, until } from '../server/setup.ts';
import { npmInstall } from '../support/servers/server-tools.ts';

const project = mkdtempSync(join(tmpdir(), 'pawl-meter-'));
beforeAll(
  () => npmInstall(project, ['@opentelemetry/api@1.10.0', '@opentelemetry/sdk-metrics@3.2.0']),
  300_000,
);
afterAll(() => rmSync(project, { recursive: true, force: true }));

/** A meter of the real SDK. `read` returns each series with its value, or the count of a histogram. */
function metered() {
  const { MeterProvider, MetricReader } = createRequire(join(project, 'x.js'))('@opentelemetry/sdk-metrics');
  const reader = new (class extends MetricReader {
    async onForceFlush() {}
    async onShutdown() {}
  })();
  const read = async () => {
    const { resourceMetrics, errors } = await reader.collect();
    expect(errors).toEqual([]);
    const series = resourceMetrics.scopeMetrics[0].metrics.flatMap(({ descriptor, dataPoints }) =>
      dataPoints.map(({ attributes, value }) => [
        [descriptor.name.replace('pawl.client.', ''), ...Object.values(attributes)].join(' '),
        value.count ?? value,
      ]),
    );
    return Object.fromEntries(series);
  };
  return { meter: new MeterProvider({ readers: [reader] }).getMeter('pawl'), read };
}

it.each(['a store', 'a server'])('two clients of %s report to one meter, each event once', async (kind) => {
  const { meter, read } = metered();
  const store = new MemoryStore();
  const { url } = (await running({ engine: memoryEngine({ store }) })).server;
  const open = () => client(kind === 'a store' ? memoryEngine({ store }) : url, { meter });
  const [a, b] = [await open(), await open()];
  const first = await a.acquire('secret');
  await b.acquireAll(['p', 'q']);
  expect(await b.tryAcquire('secret')).toBeNull();
  const waiting = b.acquire('secret');
  await until(async () => (await read()).waits === 1);
  expect(await read()).toMatchObject({ 'locks.held': 3, 'acquires.pending': 1, grants: 3, 'leases.lost': 0 });

  await a.breakLock('secret', { token: first.token, reason: 'stuck' });
  const second = await waiting;
  await until(() => first.state === 'lost');
  const db = new DatabaseSync(':memory:');
  await second.transaction(db, () => {});
  expect(() => sqliteFence(db).raise('secret', first)).toThrow('refused token');
  await expect(first.transaction(db, () => {})).rejects.toThrow('changed nothing');
  await second.release();
  await a.oncePer('job', { exactly: 1000 }, () => {});
  await b.oncePer('job', { exactly: 1000 }, () => {});
  await expect(b.oncePer('job', { exactly: 2000 }, () => JSON.parse('{'))).rejects.toThrow(SyntaxError);
  await Promise.all([a.close(), b.close()]);
  expect(await read()).toEqual({
    'locks.held': 0,
    'acquires.pending': 0,
    'acquire.duration granted': 5,
    'acquire.duration PAWL_HELD': 1,
    'acquire.duration PAWL_TICK_DONE': 1,
    'hold.duration': 5,
    grants: 6,
    waits: 1,
    'leases.at_risk': 0,
    'leases.lost': 1,
    'renewals.failed': 0,
    orphans: 0,
    'writes.refused fence': 1,
    'writes.refused client': 1,
    'jobs succeeded': 1,
    'jobs skipped': 1,
    'jobs failed': 1,
  });
});

it('rejects an invalid meter option', async () => {
  for (const meter of [null, {}, 'pawl'])
    await expect(connect(memoryEngine(), { meter })).rejects.toMatchObject({ parameter: 'meter' });
});
