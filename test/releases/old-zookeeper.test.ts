import { describe, expect, it, onTestFinished } from 'vitest';
import { zookeeperEngine } from '../../src/engines/zookeeper/index.ts';
import { MainConnection } from '../../src/engines/zookeeper/main-connection.ts';
import { readZooKeeperOptions } from '../../src/engines/zookeeper/options.ts';
import { childrenOperation, dataOperation } from '../../src/engines/zookeeper/protocol.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { haveZooKeeper } from '../support/servers/zookeeper-server.ts';
import { clientOn } from './client-on.ts';
import { startSaved } from './saved.ts';

async function zookeeperWith(recipe: string, layout) {
  const store = await startSaved(recipe, layout, 'zookeeper');
  onTestFinished(() => store[Symbol.asyncDispose]());
  const options = { connect: store.address };
  const main = new MainConnection(readZooKeeperOptions(options).access, systemClock);
  onTestFinished(() => main.close());
  return {
    open: () => clientOn(zookeeperEngine(options)),
    read: async (operation) => (await main.multiRead([operation])).results[0],
  };
}

describe.skipIf(!haveZooKeeper())('an old ZooKeeper store', () => {
  it.each(['4c317ed', 'e9f8702'])(
    'U2, S2: of %s gets revision 1 if two clients upgrade it concurrently',
    async (layout) => {
      const { open, read } = await zookeeperWith('everything', layout);
      const clients = [await open(), await open()];
      expect(await Promise.all(clients.map(({ pawl }) => pawl.tryAcquire('held')))).toEqual([null, null]);
      expect(await clients[0].pawl.tryAcquire('free')).not.toBeNull();
      expect(`${(await read(dataOperation('/pawl/revision'))).data}`).toBe('1');
      expect((await read(childrenOperation('/pawl'))).children).not.toContain('guard');
    },
  );

  it('U2: stays as it was if the upgrade fails', async () => {
    const { open, read } = await zookeeperWith('undeletable', '4c317ed');
    const before = await read(childrenOperation('/pawl'));
    expect(before.children).toContain('guard');
    await expect((await open()).engine.list('', 1)).rejects.toThrow(/not authenticated/);
    expect(await read(childrenOperation('/pawl'))).toEqual(before);
  });
});
