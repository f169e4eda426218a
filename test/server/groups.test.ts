import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ask, client, running } from './setup.ts';

describe('the groups of spread in the overview', () => {
  it('show replicas and shares, and count a shard without an owner', async () => {
    const { server } = await running();
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    const groups = async () => (await ask(server.url, 'GET', '/v1/overview')).body.groups;
    let isBad = false;
    const settings = { shards: ['a', 'b', 'c/replicas'], signal: stop.signal, onError() {} };
    const work = (lease, shard) =>
      isBad && shard === 'a' ? Promise.reject(new Error('bad')) : once(lease.finishRequested, 'abort');
    const [one, other] = [await client(server.url), await client(server.url)];
    await one.acquire('other/replicas', { mode: 'shared' });
    void one.spread('g', { ...settings, owner: { text: 'one' } }, work);
    await expect.poll(groups).toMatchObject([{ replicas: [{ held: 3 }] }]);
    void other.spread('g', settings, work);
    const replicas = [
      { owner: { text: 'one' }, held: 2, share: 2 },
      { held: 1, share: 1 },
    ];
    await expect
      .poll(groups)
      .toMatchObject([{ name: 'g', shards: 3, unowned: 0, listsDiffer: false, replicas }]);
    isBad = true;
    await one.requestFinish('g/shard/a');
    await expect.poll(groups).toMatchObject([{ unowned: 1 }]);
  });
});
