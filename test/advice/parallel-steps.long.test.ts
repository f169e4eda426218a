import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { databaseFor, loadSample } from './guide-sample.ts';

const sample = { page: 'docs/client.md', declares: 'function uploadAll' };

describe.each([
  ['a lock', 'docs/client.md', "withLock('uploads',"],
  ['a permit', 'docs/tasks/semaphore.md', "semaphore('uploads', 1).withPermit("],
  ['a job', 'docs/tasks/jobs.md', "oncePer('uploads', { exactly: 1 },"],
])('if one step fails and another hangs under %s (%s)', (_, __, call) => {
  it.each([
    ['the next holder waits for the timeout', {}, 1],
    [
      'Promise.all lets the next holder in',
      { 'return files.map(': 'return Promise.all(files.map(', '20_000 }));': '20_000 })));' },
      2,
    ],
  ])('%s', async (_, change, expected) => {
    const world = new World();
    let [running, maxRunning] = [0, 0];
    const replace = { "withLock('uploads',": call, ...change };
    if (call.startsWith('oncePer')) replace['\n  });'] = '\n  }, { takeOver: true, waitMs: 60_000 });';
    const instances = [world.process(), world.process()].map(({ pawl, clock }) => {
      async function upload(file, { timeoutMs }) {
        if (file === 'fails') throw new Error('rejected');
        maxRunning = Math.max(maxRunning, ++running);
        await sleep(clock, timeoutMs);
        running -= 1;
        throw new Error('timed out');
      }
      return loadSample({ ...sample, replace }, { pawl, upload });
    });
    const calls = (await Promise.all(instances)).map((uploadAll) =>
      uploadAll(['fails', 'hangs']).catch(({ message }) => message),
    );
    expect(await world.settle(Promise.all(calls))).toEqual(['rejected', 'rejected']);
    expect(maxRunning).toBe(expected);
  });
});

describe.skipIf(!havePostgres())('parallel steps on Postgres (docs/client.md)', () => {
  it('a slow statement has ended before the failure of another releases the lock', async () => {
    const { pool, select, newClient } = await databaseFor(sample.page, 'CREATE TABLE file (id int)');
    const pawl = newClient({ defaults: { ttlMs: 60_000 } });
    const uploadAll = await loadSample(sample, { pawl, upload: (text) => pool.query(text) });
    await expect(uploadAll(['SELECT 1 / 0', 'INSERT INTO file SELECT 1 FROM pg_sleep(1)'])).rejects.toThrow(
      'zero',
    );
    expect(await select('TABLE file')).toEqual([1]);
  });
});
