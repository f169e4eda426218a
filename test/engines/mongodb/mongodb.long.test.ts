import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { open } from '../../../src/client/open.ts';
import { engineConformance } from '../../../src/testing/index.ts';
import { haveMongodb } from '../../support/servers/mongodb-server.ts';
import { survivesRestart } from '../two-clients.ts';
import { oneReleaseWakesOne } from '../wakes.ts';
import { MongodbFixture } from './mongodb-fixture.ts';

describe.skipIf(!haveMongodb())('with a MongoDB replica set', () => {
  const mongo = new MongodbFixture();
  beforeAll(() => mongo.set.start(), 120_000);
  afterAll(() => mongo.stop());

  engineConformance({
    engine: 'mongodb',
    describe,
    // These checks run one at a time, so that they can't stall each other. After 500 ms, an engine evicts its stalled rival,
    // which can leave a commit with an unknown outcome, and the checks expect every commit to return a result.
    it: (name, body) => it(name, body, 600_000),
    ttlMs: 1500,
    survivesProcesses: true,
    start: async () => {
      const store = mongo.newStore();
      return {
        openEngine: () => store.open(),
        passTime: (ms) => sleep(ms),
        stop: async () => {},
        startWriter: async (prefix) => {
          const program = `${import.meta.dirname}/mongodb-writer.ts`;
          const child = spawn(process.execPath, [program, store.address, prefix], {
            stdio: ['ignore', 'pipe', 'inherit'],
          });
          let said = '';
          child.stdout.on('data', (text) => (said += text));
          const closed = once(child, 'close');
          return {
            said: () => said,
            kill: async () => {
              child.kill('SIGKILL');
              await closed;
            },
          };
        },
      };
    },
  });

  it('L3: with 1,000 waiters on four nodes one release wakes one of them', async () => {
    const store = mongo.newStore();
    await oneReleaseWakesOne(() => store.open());
  }, 90_000);

  it('S1, S9, L5: acquires fail as unavailable while the server is down, and grants survive its crash', async () => {
    const pawl = open(await mongo.newStore().open());
    const lease = await pawl.acquire('x', { ttlMs: 120_000 });
    const [server] = mongo.set.members;
    await server.kill();
    await expect(pawl.tryAcquire('y')).rejects.toMatchObject({
      code: expect.stringMatching(/PAWL_ENGINE_UNAVAILABLE|PAWL_OUTCOME_UNKNOWN/),
    });
    await server.start();
    await mongo.set.untilPrimary();
    await survivesRestart(pawl, lease);
    await pawl.close();
  }, 90_000);
});
