import dns from 'node:dns';
import { once } from 'node:events';
import { connect, createServer, isIP, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, it, vi } from 'vitest';
import { zookeeperEngine } from '../../../src/engines/zookeeper/index.ts';
import { write } from '../../../src/testing/conformance/subject.ts';
import { freePort } from '../../support/servers/server-tools.ts';
import { ensembleOf, haveZooKeeper, ZooKeeperServer } from '../../support/servers/zookeeper-server.ts';

/** What is at an address. During an election, a member accepts connections and closes them. */
type State = 'real' | 'empty' | 'electing' | 'down';

const NAMES = {
  'three.test': ['127.0.0.1', '127.0.0.2', '127.0.0.3'],
  'first.test': ['127.0.0.1'],
  'both-families.test': ['::1', '127.0.0.1'],
};

// Only Linux has more than one loopback address by default.
describe.skipIf(process.platform !== 'linux' || !haveZooKeeper())(
  'ZooKeeper servers without the data',
  () => {
    const empty = new ZooKeeperServer();
    let real: ZooKeeperServer;
    let lookups: { mockRestore(): void };
    let stores = 0;

    beforeAll(async () => {
      // The transaction ids of an ensemble begin at 2^32, so the standalone server never catches up with them.
      [real] = await ensembleOf(1);
      await Promise.all([real.start({ standaloneEnabled: false }), empty.start()]);
      const { lookup } = dns;
      lookups = vi.spyOn(dns, 'lookup').mockImplementation((host, options, respond) => {
        const all = NAMES[host]?.map((address) => ({ address, family: isIP(address) }));
        if (all === undefined) lookup(host, options, respond);
        else process.nextTick(respond, null, all);
      });
    }, 120_000);

    afterAll(async () => {
      lookups?.mockRestore();
      await Promise.all([real.stop(), empty.stop()]);
    });

    /** One address of the list, which leads to either server or to none. */
    function member(host: string, port: number) {
      const sockets = new Set<Socket>();
      let state: State = 'down';
      const server = createServer((near) => {
        if (state === 'electing') return void near.destroy();
        const far = connect((state === 'real' ? real : empty).port, '127.0.0.1');
        for (const [from, to] of [
          [near, far],
          [far, near],
        ]) {
          sockets.add(from);
          from.on('error', () => {}).on('close', () => to.destroy());
          from.pipe(to);
        }
      });
      return async (next: State) => {
        state = next;
        for (const socket of sockets) socket.destroy();
        if (next === 'down') server.close();
        else if (!server.listening) await once(server.listen(port, host), 'listening');
      };
    }

    /** Opens an engine and stores one record. The members are at 127.0.0.1, 127.0.0.2 and so on, which is also the default list. */
    async function setup({ after, before = after.map(() => 'real'), hosts = undefined }) {
      const port = await freePort();
      const addresses = after.map((_, i) => `127.0.0.${i + 1}`);
      const members = addresses.map((address) => member(address, port));
      const become = (stateOf: (i: number) => State) => Promise.all(members.map((set, i) => set(stateOf(i))));
      await become((i) => before[i]);
      const list = (hosts ?? addresses).map((host) => `${host}:${port}`);
      const engine = zookeeperEngine({ connect: `${list}/store-${++stores}` });
      const record = write({ puts: [{ key: 'a', value: 'held' }] });
      await vi.waitFor(() => engine.commit([record]), { timeout: 30_000 });
      await become((i) => after[i]);
      return {
        become,
        keys: async () => (await engine.list('', 9)).map(({ key }) => key),
        async [Symbol.asyncDispose]() {
          await engine.close();
          await become(() => 'down');
        },
      };
    }

    const OPTIONS = { concurrent: true, timeout: 90_000 };

    it.for([
      ['one of two is empty and the other is electing', { after: ['empty', 'electing'] }],
      [
        'one of two is empty and the one that it used is down',
        { before: ['down', 'real'], after: ['empty', 'down'] },
      ],
      ['one of three is empty during an election', { after: ['empty', 'electing', 'electing'] }],
      ['one of three is empty and the others are down', { after: ['empty', 'down', 'down'] }],
      ['two of five are empty', { after: ['empty', 'empty', 'electing', 'electing', 'down'] }],
      [
        "one of a name's three addresses is empty",
        { hosts: ['three.test'], after: ['empty', 'electing', 'electing'] },
      ],
      [
        'the empty one is listed under two names',
        { hosts: ['first.test', '127.0.0.1', '127.0.0.2'], after: ['empty', 'electing'] },
      ],
    ])('S2: a running client waits for its ensemble if %s', OPTIONS, async ([, scene], { expect }) => {
      await using store = await setup(scene);
      await expect(store.keys()).rejects.toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
      await store.become(() => 'real');
      await expect.poll(store.keys, { timeout: 30_000 }).toEqual(['a']);
    });

    it.for([
      ['its only server', { after: ['empty'] }],
      ['a server with an IPv4 and an IPv6 address', { hosts: ['both-families.test'], after: ['empty'] }],
      ['both of two', { after: ['empty', 'empty'] }],
      ['one of two, if it never reached the other', { before: ['real', 'down'], after: ['empty', 'down'] }],
      ['two of three', { after: ['empty', 'down', 'empty'] }],
      ['three of five', { after: ['empty', 'empty', 'empty', 'electing', 'down'] }],
      ["two of a name's three addresses", { hosts: ['three.test'], after: ['down', 'empty', 'empty'] }],
    ])('a running client follows a restore of %s', OPTIONS, async ([, scene], { expect }) => {
      await using store = await setup(scene);
      await expect.poll(store.keys, { timeout: 30_000 }).toEqual([]);
    });
  },
);
