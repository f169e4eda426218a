import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openStore } from '../../src/engines/store-address.ts';
import {
  commit,
  createPair,
  mustCommit,
  newId,
  put,
  removePair,
  valueAt,
  write,
} from '../../src/testing/conformance/subject.ts';
import { haveStore, KINDS, startStore } from '../releases/test-stores.ts';
import { steppingProxy } from './stepping-proxy.ts';
import { urlOf } from './store-url.ts';

/*
 * Random load rarely hits the gap between two requests of one call. These tests stop a call before each of its requests in turn,
 * and then let another engine act, or break the connection.
 */

const TTL_MS = 40_000;
const FAR_AHEAD = 10n ** 12n;
const isCommitted = ({ kind }) => kind === 'committed';
const atMostOne = (...results) => expect(results.filter(isCommitted).length).toBeLessThan(2);
const versionAt = async (engine, key) =>
  (await engine.read({ keys: [key], ranges: [] })).entries.get(key)?.version;
const isAlive = async (engine, session) => isCommitted(await commit(engine, write({ alive: [session] })));
const eventually = (call) => expect.poll(() => call().then(() => true)).toBe(true);

/** Each race prepares the keys `a` and `b`. `call` is stopped while `rival` runs, and `check` gets both of their results. */
const RACES = {
  'S2: a grant and a rival grant never both succeed': ({ one, other, a, grant }) => ({
    call: () => commit(one, grant),
    rival: () => commit(other, put(a, 'rival', null)),
    check: atMostOne,
  }),
  'S2, S9: a grant that races with a release is only confirmed if it is stored': async ({
    one,
    other,
    a,
    grant,
  }) => {
    await mustCommit(other, put(a, 'rival'));
    return {
      call: () => commit(one, grant),
      rival: () => mustCommit(other, write({ deletes: [a] })),
      check: async ({ version }) => expect(await versionAt(other, a)).toBe(version),
    };
  },
  'S1: a grant gets a higher version than a holder that came and went meanwhile': ({
    one,
    other,
    a,
    grant,
  }) => ({
    call: () => commit(one, grant),
    async rival() {
      const result = await commit(other, put(a, 'rival', null));
      if (isCommitted(result)) await mustCommit(other, write({ deletes: [a] }));
      return result;
    },
    check: (mine, rivals) => isCommitted(mine) && expect(mine.version).toBeGreaterThan(rivals.version ?? 0n),
  }),
  "S4: a release doesn't delete a record that a rival has changed": async ({
    one,
    other,
    a,
    b,
    session,
    grant,
  }) => {
    const version = await mustCommit(one, grant);
    return {
      call: () => commit(one, removePair(session, [a, b], [version, version])),
      rival: () => commit(other, put(a, 'rival', version)),
      check: atMostOne,
    };
  },
  "S2: an update doesn't overwrite a key that was deleted and created again": async ({
    one,
    other,
    a,
    grant,
  }) => {
    const version = await mustCommit(one, grant);
    const remove = write({ conditions: [{ key: a, version }], deletes: [a] });
    return {
      call: () => commit(one, put(a, 'mine', version)),
      rival: async () => (await other.commit([remove, put(a, 'rival', null)]))[0],
      check: atMostOne,
    };
  },
  "S2: two writes that each create the key that the other checks don't both succeed": (keys) =>
    crosswise(keys, null),
  "S2: two writes that each change the key that the other checks don't both succeed": async (keys) =>
    crosswise(keys, await mustCommit(keys.one, keys.grant)),
  'S3: nothing is granted after the end of the session': ({ one, other, a, session, grant }) => ({
    call: () => commit(one, grant),
    rival: () => other.endSession(session).then(() => versionAt(other, a)),
    check: ({ version }, seenAtEnd) => expect(version).toBe(seenAtEnd),
  }),
  "S3: a renewal doesn't revive a session": ({ one, other, session }) => ({
    call: () => one.keepAlive([session]),
    rival: () => other.endSession(session),
    check: async () => expect(await isAlive(other, session)).toBe(false),
  }),
  "S3: a repeated open doesn't revive a session": ({ one, other, session }) => ({
    call: () => one.openSession(session, TTL_MS).catch(onlyOutage),
    rival: () => other.endSession(session),
    check: async () => expect(await isAlive(other, session)).toBe(false),
  }),
  "S2: a search for ended sessions doesn't report one that opens meanwhile": async ({
    one,
    other,
    session,
  }) => {
    await other.endSession(session);
    const [opened, reported] = [newId(), []];
    return {
      async call() {
        const stop = one.watchEndings((ids) => reported.push(...ids));
        await expect
          .poll(() => reported)
          .toContain(session)
          .finally(stop);
      },
      rival: () => other.openSession(opened, TTL_MS),
      async check() {
        expect(reported).not.toContain(opened);
        await other.forgetSessions(reported);
      },
    };
  },
  "S1: a raise of the version doesn't undo a higher one": async ({ one, other, a }) => {
    const floor = (await mustCommit(one, put(a, ''))) + FAR_AHEAD;
    return {
      call: () => one.raiseVersion(floor),
      rival: () => other.raiseVersion(floor + FAR_AHEAD),
      check: async () => expect(await mustCommit(one, put(a, ''))).toBeGreaterThan(floor + FAR_AHEAD),
    };
  },
  'S1: the last write has the highest version, even across a raise': async ({ one, other, a }) => {
    const floor = (await mustCommit(one, put(a, ''))) + FAR_AHEAD;
    return {
      call: () => mustCommit(one, put(a, 'mine')),
      rival: () => other.raiseVersion(floor).then(() => mustCommit(other, put(a, 'rival'))),
      check: async (mine, rivals) =>
        expect([await valueAt(one, a), await versionAt(one, a)]).toEqual(
          mine > rivals ? ['mine', mine] : ['rival', rivals],
        ),
    };
  },
  'S2: a read of a key and a range sees all of a commit, or none of it': async ({
    one,
    other,
    a,
    b,
    queue,
    grant,
  }) => {
    await mustCommit(other, grant);
    const puts = [a, b, `${queue}2`].map((key) => ({ key, value: 'rival' }));
    return {
      call: () => one.read({ keys: [a], ranges: [{ prefix: queue, limit: 9 }] }),
      rival: () => mustCommit(other, write({ puts })),
      check: ({ entries, ranges }) =>
        expect([grant.puts, puts]).toContainEqual(
          [entries.get(a), ...ranges[0]].map(({ key, value }) => ({ key, value })),
        ),
    };
  },
};

function crosswise({ one, other, a, b }, version) {
  const putIfUnchanged = (written, key) => ({ ...put(written, ''), conditions: [{ key, version }] });
  return {
    call: () => commit(one, putIfUnchanged(a, b)),
    rival: () => commit(other, putIfUnchanged(b, a)),
    check: atMostOne,
  };
}

function onlyOutage(error) {
  expect(error).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
  return error;
}

describe.each(KINDS.filter((kind) => kind !== 'sqlite' && haveStore(kind)))(
  'at each step of a call to %s',
  { timeout: 180_000 },
  (kind) => {
    let store;
    let proxy;
    let opened = [];
    beforeAll(async () => {
      store = await startStore(kind);
      const url = urlOf(store);
      const { port } = new URL(url);
      proxy = await steppingProxy(Number(port));
      opened = [await openStore(url.replace(port, proxy.port)), await openStore(url)];
    });
    afterAll(async () => {
      await Promise.all(opened.map((each) => each.close()));
      proxy?.close();
      await store?.[Symbol.asyncDispose]();
    });

    /** Calls `attempt` with new keys and a later step each time, until its call ends before that step. */
    async function atEachStep(attempt, ttlMs = TTL_MS) {
      const [one, other] = opened.map(({ engine }) => engine);
      for (let step = 1, isReached = true; isReached; step += 1) {
        let session: string;
        // The previous step may have broken a connection.
        await eventually(async () => {
          session = newId();
          await one.openSession(session, ttlMs);
          await one.keepAlive([session]);
          await mustCommit(one, put('warm', ''));
        });
        const [a, queue] = [`lock/${session}`, `queue/${session}/`];
        const b = `${queue}1`;
        await attempt(
          { one, other, a, b, queue, session, grant: createPair(session, [a, b]) },
          async (call) => {
            const stopped = await proxy.stopAt(step, call);
            isReached = stopped.held !== undefined;
            expect(isReached || step > 1, 'the call goes through the proxy').toBe(true);
            return stopped;
          },
        );
        await one.endSession(session).catch(onlyOutage);
      }
    }

    it.each(Object.entries(RACES))('%s', (_, prepare) =>
      atEachStep(async (keys, stop) => {
        const { call, rival, check } = await prepare(keys);
        const { held, result } = await stop(call);
        const rivals = rival();
        // The rival may be waiting for something that the stopped call has locked.
        await Promise.race([rivals, sleep(300)]);
        held?.deliver();
        await check(...(await Promise.all([result, rivals])));
      }),
    );

    it.each([
      ['request', (held) => held?.lose()],
      ['response', (held) => held?.loseResponse()],
    ])('C5, S9: a grant that loses its %s reports what was stored, or an unknown outcome', (_, fault) =>
      atEachStep(async ({ one, other, a, grant }, stop) => {
        const { held, result } = await stop(() => commit(one, grant));
        fault(held);
        const { version, outcome } = await result.catch(onlyOutage);
        if (outcome !== 'indefinite') expect(await versionAt(other, a)).toBe(version);
      }),
    );

    it('C1: a confirmed renewal lasts for a whole TTL, even if it lost a connection that it could not replace', async () => {
      const ttlMs = 4000;
      const lifetimesMs = [];
      await atEachStep(async ({ one, other, session }, stop) => {
        await sleep(1500);
        const startMs = performance.now();
        const { held, result } = await stop(() => one.keepAlive([session]));
        proxy.refusesConnections = true;
        held?.lose();
        const renewed = await result.catch(onlyOutage);
        proxy.refusesConnections = false;
        if (!renewed.has?.(session)) return;
        await expect.poll(() => isAlive(other, session)).toBe(false);
        lifetimesMs.push(performance.now() - startMs);
      }, ttlMs);
      expect(lifetimesMs).not.toEqual([]);
      // Some stores' clocks advance in steps of 10 ms.
      expect(Math.min(...lifetimesMs)).toBeGreaterThan(ttlMs - 20);
    });
  },
);
