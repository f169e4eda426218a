import { describe, expect, it, onTestFinished } from 'vitest';
import { etcdEngine } from '../../src/engines/etcd/index.ts';
import { EtcdServer, gateway, haveEtcd } from '../support/servers/etcd-server.ts';
import { clientOn } from './client-on.ts';
import { restore } from './saved.ts';

async function etcdWith(
  recipe: string,
  { prefix = '/locks/', flags = {}, edit = (key: string) => key } = {},
) {
  const server = new EtcdServer(1, undefined, flags);
  onTestFinished(() => server.stop());
  await server.start();
  const { endpoints } = server;
  const rename = (key: string) => edit(key).replace('/locks/', prefix);
  const range = (from: string) => ({ key: btoa(from), range_end: btoa(`${from}\xff`) });
  return {
    facts: await restore(recipe, '4c317ed', { kind: 'etcd', address: endpoints[0] }, rename),
    open: async (own = prefix) => (await clientOn(etcdEngine({ endpoints, prefix: own }))).pawl,
    /** The values of all keys that start with `from`. */
    values: async (from: string) =>
      (JSON.parse(await gateway(server, 'kv/range', range(from))).kvs ?? []).map(({ value = '' }) =>
        atob(value),
      ),
    remove: (from: string) => gateway(server, 'kv/deleterange', range(from)),
  };
}

describe.skipIf(!haveEtcd())('an etcd prefix whose slashes 4c317ed did not strip', () => {
  it.each(['/locks/', 'locks/', '/locks'])(
    'U2, S1, S2: %s keeps its locks, waiters and tokens, and its old location is marked as moved',
    async (prefix) => {
      const { facts, open, values } = await etcdWith('slashed-prefix', { prefix });
      const clients = await Promise.all([open(), open()]);
      for (const [i, pawl] of clients.entries()) {
        expect(await pawl.inspect('held-0')).toMatchObject({
          holders: [{ token: BigInt(facts.token) }],
          waiters: [{}],
        });
        expect(await pawl.tryAcquire('held-199')).toBeNull();
        expect((await pawl.acquire(`new-${i}`)).token).toBeGreaterThan(BigInt(facts.last));
      }
      expect((await clients[0].resume(facts.exported)).token).toBeGreaterThan(BigInt(facts.last));
      expect(await values(`${prefix}/format`)).toEqual(['2']);
    },
  );

  it('U2, S1, S2: merges the locks under both forms of the prefix, and continues above the higher tokens', async () => {
    const { facts, open } = await etcdWith('both-prefixes');
    const pawl = await open();
    for (const name of ['first', 'second']) {
      expect(await pawl.tryAcquire(name)).toBeNull();
      expect((await pawl.inspect(name)).holders).toMatchObject([{ token: BigInt(facts[name]) }]);
    }
    expect((await pawl.acquire('third')).token).toBeGreaterThan(BigInt(facts.second));
  });

  it('U2, S2: fails without changing anything while the same lock is held under both forms of the prefix', async () => {
    const edit = (key: string) => key.replace('lock/first', 'lock/second');
    const { facts, open, values, remove } = await etcdWith('both-prefixes', { edit });
    const before = await values('/locks/');
    await expect(open()).rejects.toThrow(/"lock\/second" is in use in both places/);
    expect(await values('/locks/')).toEqual(before);
    await remove('/locks//alive/');
    expect((await (await open()).inspect('second')).holders).toMatchObject([{ token: BigInt(facts.second) }]);
  });

  it('U2: fails while there are too many locks for one transaction, and succeeds once they are gone', async () => {
    const { open, values, remove } = await etcdWith('slashed-prefix', {
      flags: { 'max-request-bytes': '50000' },
    });
    await expect(open()).rejects.toThrow(/too many for one transaction/);
    expect(await values('/locks//format')).toEqual(['1']);
    await remove('/locks//entry/');
    expect(await (await open()).tryAcquire('held-0')).not.toBeNull();
  });
});
