import { describe, expect, it } from 'vitest';
import { lockKey, requestKey } from '../../src/core/names.ts';
import { encodeLock, type Holder } from '../../src/core/records.ts';
import { AcquireTimeoutError, HeldError, SessionEndedError } from '../../src/errors/index.ts';
import { checkLinearizable, SimulatedTime } from '../../src/testing/index.ts';
import { type About, Observations, type ObservedAcquire } from './observations.ts';
import { WatchedStore } from './stored-acquires.ts';

/** Simulated clients whose calls take 1 ms, and the store that they use. */
class Scene {
  readonly time = new SimulatedTime();
  readonly store = new WatchedStore();
  readonly seen = new Observations(this.time, this.store);
  readonly #holders: Holder[] = [];

  async granted(client: string, token: bigint, about: About = {}, slot = 0): Promise<ObservedAcquire> {
    const asked = this.seen.asked(client, ['a'], about);
    this.hold(asked, token, { slot });
    await this.answer(asked, token, slot);
    return asked;
  }

  /** The client gets the answer that the lock was granted. */
  async answer(asked: ObservedAcquire, token: bigint, slot = 0): Promise<void> {
    await asked.answered(this.time.advance(1), () => [{ lock: 'a', token, slot }]);
  }

  /** @param error the error that the client gets after `afterMs` */
  async failed(client: string, error: Error, about: About = {}, afterMs = 1): Promise<void> {
    await this.fail(this.seen.asked(client, ['a'], about), error, afterMs);
  }

  async fail(asked: ObservedAcquire, error: Error, afterMs = 1): Promise<void> {
    const failing = this.time.advance(afterMs).then(() => Promise.reject(error));
    await asked.answered(failing, () => []).catch(() => {});
  }

  async released(asked: ObservedAcquire): Promise<void> {
    await asked.release(() => this.time.advance(1));
    this.leave(asked);
  }

  /** Stores a holder. */
  hold({ owner }: ObservedAcquire, token: bigint, rest: Partial<Holder> = {}): void {
    const usual = { session: 'first', request: 'r', mode: 'exclusive', slot: 0, inbox: 'i' } as const;
    this.#holders.push({ ...usual, token, owner, delaySession: null, lost: false, sinceMs: 0, ...rest });
    this.#write();
  }

  /**
   * Removes the holders that this acquire has in the simulated store.
   *
   * @param session removes only the holders in this session. Default: in all sessions.
   */
  leave({ owner: { asked } }: ObservedAcquire, session?: string): void {
    const left = this.#holders.filter((each) => {
      return each.owner.asked !== asked || (session !== undefined && each.session !== session);
    });
    this.#holders.splice(0, Infinity, ...left);
    this.#write();
  }

  /** Stores the commit of another request. This request joined the queue and gave up in the same commit. */
  passBy(): void {
    const conditions = [{ key: lockKey('a'), version: null }];
    const deletes = [requestKey('another', 'r')];
    this.store.commit({ conditions, alive: [], puts: [], deletes, messages: [] }, this.time.nowMs);
  }

  /**
   * Lets `meanwhile` write to the store.
   *
   * @param isLost whether a failover then undoes these writes
   */
  async write(isLost: boolean, meanwhile: () => Promise<void>): Promise<void> {
    const [snapshot, holders] = [this.store.snapshot(), [...this.#holders]];
    await meanwhile();
    if (!isLost) return;
    this.store.rollBack(snapshot, this.time.nowMs);
    this.#holders.splice(0, Infinity, ...holders);
  }

  async pass(): Promise<void> {
    await this.time.advance(10);
  }

  #write(): void {
    const rest = { permits: null, nextTicket: 0, waiting: 0, nextShared: 0 };
    const value = encodeLock({ holders: this.#holders, ...rest });
    const puts = this.#holders.length === 0 ? [] : [{ key: lockKey('a'), value }];
    const deletes = puts.length === 0 ? [lockKey('a')] : [];
    this.store.commit({ conditions: [], alive: [], puts, deletes, messages: [] }, this.time.nowMs);
  }
}

async function observe(play: (scene: Scene) => Promise<void>): Promise<string[]> {
  const scene = new Scene();
  await play(scene);
  return checkLinearizable(scene.seen.operations()).map(({ of }) => of);
}

const HELD = new HeldError('a');
const TIMED_OUT = new AcquireTimeoutError('a', 5);

describe('the simulation’s history check', () => {
  it('S1, S2: accepts consecutive holders, even if one never released', async () => {
    const wrong = await observe(async (scene) => {
      const first = await scene.granted('first', 1n);
      await scene.pass();
      await scene.released(first);
      await scene.pass();
      (await scene.granted('second', 2n)).held();
      await scene.pass();
      await scene.granted('third', 3n);
    });
    expect(wrong).toEqual([]);
  });

  it('S2: flags a grant while an earlier lease was still held', async () => {
    const wrong = await observe(async (scene) => {
      const first = await scene.granted('first', 1n);
      await scene.pass();
      await scene.granted('second', 2n);
      await scene.pass();
      first.held();
    });
    expect(wrong).toEqual(['lock "a"']);
  });

  it.each<[string, About]>([
    ['a reader beside a writer', { mode: 'shared' }],
    ['a permit of a slot that is held', { permits: 3 }],
  ])('S2: flags %s', async (_name, about) => {
    const wrong = await observe(async (scene) => {
      const first = await scene.granted('first', 1n, about.permits === undefined ? {} : about);
      await scene.pass();
      await scene.granted('second', 2n, about);
      await scene.pass();
      await scene.released(first);
    });
    expect(wrong).toEqual(['lock "a"']);
  });

  it('S2: accepts a rejected acquire only while the store has a holder', async () => {
    const refuse = (isGone: boolean) =>
      observe(async (scene) => {
        const first = await scene.granted('first', 1n);
        await scene.pass();
        // The store has ended the client's session and its grant, but the client does not know this.
        if (isGone) scene.leave(first);
        await scene.pass();
        await scene.pass();
        await scene.failed('second', HELD);
      });
    expect(await refuse(false)).toEqual([]);
    expect(await refuse(true)).toEqual(['lock "a"']);
  });

  it('S6: accepts a timeout only if the lock was held, and does not let it explain a later rejection', async () => {
    const wrong = await observe((scene) => scene.failed('first', TIMED_OUT, { waits: true }, 5));
    expect(wrong).toEqual(['lock "a"']);
    const good = async (scene: Scene) => {
      const first = await scene.granted('first', 1n);
      await scene.failed('second', TIMED_OUT, { waits: true }, 5);
      await scene.released(first);
    };
    expect(await observe(good)).toEqual([]);
    const refused = await observe(async (scene) => {
      await good(scene);
      await scene.pass();
      await scene.failed('third', HELD);
    });
    expect(refused).toEqual(['lock "a"']);
  });

  it('S6: accepts a "lock is held" error only while the grant of a failed acquire is still in the store', async () => {
    const refuse = (isGone: boolean) =>
      observe(async (scene) => {
        const first = scene.seen.asked('first', ['a'], { waits: true });
        scene.hold(first, 1n);
        await scene.fail(first, new SessionEndedError('the engine ended it'));
        await scene.pass();
        if (isGone) scene.leave(first);
        await scene.pass();
        await scene.pass();
        await scene.failed('second', HELD);
      });
    expect(await refuse(false)).toEqual([]);
    expect(await refuse(true)).toEqual(['lock "a"']);
  });

  it('S1: accepts a reused shared token while a retried acquire still holds it in its first session', async () => {
    const join = (isGone: boolean) =>
      observe(async (scene) => {
        const shared = { mode: 'shared', waits: true } as const;
        const first = scene.seen.asked('first', ['a'], shared);
        scene.hold(first, 7n, { mode: 'shared' });
        await scene.pass();
        scene.hold(first, 7n, { mode: 'shared', session: 'second', slot: 1 });
        await scene.answer(first, 7n, 1);
        await scene.pass();
        await first.release(() => scene.time.advance(1));
        scene.leave(first, 'second');
        await scene.pass();
        if (isGone) scene.leave(first);
        await scene.pass();
        await scene.granted('second', 7n, shared, 2);
      });
    expect(await join(false)).toEqual([]);
    expect(await join(true)).toEqual(['lock "a"']);
  });

  it.each([
    ['refused', HELD, { waits: false }],
    ['timed out', TIMED_OUT, { waits: true }],
  ])(
    'S2, S6: accepts that a retried acquire was %s because of its own grant in an earlier session',
    async (_answer, error, about) => {
      const wait = (holds: boolean) =>
        observe(async (scene) => {
          const first = scene.seen.asked('first', ['a'], about);
          if (holds) {
            scene.hold(first, 1n);
            scene.hold(first, 2n, { session: 'second' });
          }
          await scene.fail(first, error, 5);
          scene.leave(first);
        });
      expect(await wait(true)).toEqual([]);
      expect(await wait(false)).toEqual(['lock "a"']);
    },
  );

  it('S6: lets a request that queued and canceled in one commit explain a concurrent timeout, but not a later one', async () => {
    const wait = (before: boolean) =>
      observe(async (scene) => {
        if (before) scene.passBy();
        await scene.pass();
        const first = scene.seen.asked('first', ['a'], { waits: true });
        if (!before) scene.passBy();
        await scene.fail(first, TIMED_OUT, 5);
      });
    expect(await wait(false)).toEqual([]);
    expect(await wait(true)).toEqual(['lock "a"']);
  });

  it('accepts a rejection during the lock-delay of an expired holder', async () => {
    const wrong = await observe(async (scene) => {
      const first = await scene.granted('first', 1n);
      await scene.pass();
      scene.leave(first);
      scene.hold(first, 1n, { session: 'delay', lost: true });
      await scene.pass();
      await scene.failed('second', HELD);
      scene.leave(first);
      await scene.granted('third', 2n);
    });
    expect(wrong).toEqual([]);
  });

  it('S2: treats a grant that the store lost as ended, even if its release succeeds later', async () => {
    const grantTwice = (isLost: boolean) =>
      observe(async (scene) => {
        const first = scene.seen.asked('first', ['a'], {});
        await scene.write(isLost, async () => {
          scene.hold(first, 1n);
          await scene.answer(first, 1n);
        });
        await scene.pass();
        await scene.granted('second', 2n);
        await scene.pass();
        await scene.released(first);
      });
    expect(await grantTwice(true)).toEqual([]);
    expect(await grantTwice(false)).toEqual(['lock "a"']);
  });

  it('S6: accepts a rejection after a release that the store lost', async () => {
    const refuse = (isLost: boolean) =>
      observe(async (scene) => {
        const first = await scene.granted('first', 1n);
        await scene.write(isLost, () => scene.released(first));
        await scene.pass();
        await scene.failed('second', HELD);
      });
    expect(await refuse(true)).toEqual([]);
    expect(await refuse(false)).toEqual(['lock "a"']);
  });

  it('S7: flags a fence that accepts a lower token than before', async () => {
    const wrong = await observe(async ({ seen, time }) => {
      seen.fenced('raise', 'a', 2n, 'accepted');
      await time.advance(1);
      seen.fenced('write', 'a', 1n, 'accepted');
    });
    expect(wrong).toEqual(['resource "a"']);
  });
});
