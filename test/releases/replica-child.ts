/** `replica-child.ts RELEASE STORE [SERVER_URL]`: one replica of an application. It does each step when its parent says so, and answers. */
import { setTimeout as sleep } from 'node:timers/promises';
import { PREVIOUS } from './release.ts';
import { openWith, TODAY } from './stores.ts';

const [release, store, serverUrl] = process.argv.slice(2);
const FIRST_TICK_MS = Date.UTC(2026, 0, 1);
const TTL_MS = 8000;
const settings = { ttlMs: TTL_MS, waitMs: 60_000 };
const troubles = [];
let opened;
let own;
let ownSinceMs;

/** The previous release fails loudly on a job that this one has written. */
function allowTakeOver(error): void {
  if (release === TODAY.name || error.code !== 'PAWL_STORE_VERSION') throw error;
}

const steps = {
  /** Uses every part once, so that each has prepared what it stores. */
  async start() {
    opened = await openWith(release === TODAY.name ? TODAY : PREVIOUS, JSON.parse(store), serverUrl);
    for (const event of ['lost', 'renewFailed', 'orphaned'])
      opened.pawl.on(event, () => troubles.push(event));
    own = await opened.pawl.acquire(`of ${release}`, settings);
    ownSinceMs = performance.now();
    await opened.raise(`of ${release}`, own.token);
    await opened.once(`of ${release}`, () => 1);
    await opened.pawl.oncePer(`job of ${release}`, FIRST_TICK_MS, () => {});
  },
  isFree: async (name) => (await opened.pawl.tryAcquire(name)) !== null,
  /** Competes for a lock, a semaphore, the ticks of a job and the keys of `once`. All processes share the clock `hrtime`. */
  async compete(rounds) {
    const { pawl, raise, once } = opened;
    const done = { turns: [], permits: [], ticks: [], effects: [] };
    const hold = (list) => async (lease) => {
      const from = process.hrtime.bigint();
      await raise(lease.name, lease.token);
      await sleep(5);
      list.push({ token: lease.token, from, to: process.hrtime.bigint() });
    };
    for (let round = 1; round <= rounds; round += 1) {
      await pawl.withLock('invoice', settings, async (lease) => {
        await hold(done.turns)(lease);
        await once(`mail ${round}`, () => done.effects.push(round));
      });
      await pawl.semaphore('pool', 1).withPermit(settings, hold(done.permits));
      // Without a wait, a tick would be skipped whenever the other replica is slow to finish the previous one.
      await pawl
        .oncePer('report', FIRST_TICK_MS + round * 1000, () => done.ticks.push(round), settings)
        .catch(allowTakeOver);
    }
    return done;
  },
  isStale: (token) =>
    opened.raise('invoice', token).then(
      () => false,
      (error) => error.code === 'PAWL_STALE_TOKEN',
    ),
  export: async (name) => (await opened.pawl.acquire(name, settings)).export(),
  resume: async (text) => (await opened.pawl.resume(text)).release(),
  async finish() {
    await sleep(Math.max(0, ownSinceMs + TTL_MS + 500 - performance.now()));
    const { held } = own;
    await opened.close();
    return { held, troubles };
  },
};

process.on('message', ([step, argument]) =>
  steps[step](argument).then(
    (value) => process.send({ value }),
    (error) => process.send({ error: `${release}, ${step}: ${error.stack}` }),
  ),
);
