import { deepEqual, equal, ok } from 'node:assert/strict';
import type { Engine } from '../../engines/engine.ts';
import { SystemClock } from '../../runtime/clock.ts';
import { type Check, commit, mustCommit, newId, put, type Trial, until, valueAt, write } from './subject.ts';

/** On a busy machine, the end of a session may be reported this much later than promised, in ms. */
const SLACK_MS = 5000;

const clock = new SystemClock();

/** Tests for sessions: how they are renewed, and how they end. */
export const sessionChecks: readonly Check[] = [
  [
    'a session lasts while it is renewed, and its TTL starts again each time',
    (trial) => lastsWhileRenewed(trial, async (engine, id) => (await engine.keepAlive([id])).has(id)),
  ],
  [
    'S3: an expired session has ended for good, on every engine',
    async ({ open, ttlMs, subject }) => {
      const [one, other] = [await open(), await open()];
      const id = newId();
      await one.openSession(id, ttlMs);
      await subject.passTime(ttlMs * 2 + one.guarantees.sweepMs);
      for (const engine of [one, other]) {
        equal((await engine.keepAlive([id])).size, 0);
        equal(await engine.openSession(id, ttlMs), false);
        deepEqual(await commit(engine, write({ alive: [id], puts: [{ key: 'a', value: '1' }] })), {
          kind: 'sessionsEnded',
          sessions: [id],
        });
      }
      equal(await valueAt(one, 'a'), undefined);
    },
  ],
  [
    'S3: `endSession` ends a session at once, and a second call does nothing',
    async ({ open, ttlMs }) => {
      const [one, other] = [await open(), await open()];
      const id = newId();
      await one.openSession(id, ttlMs * 100);
      await other.endSession(id);
      await one.endSession(id);
      equal((await one.keepAlive([id])).size, 0);
      equal(await one.openSession(id, ttlMs), false);
      equal((await commit(one, write({ alive: [id] }))).kind, 'sessionsEnded');
    },
  ],
  [
    'S3: a session that was never opened counts as ended',
    async ({ open }) => {
      const engine = await open();
      equal((await engine.keepAlive([newId()])).size, 0);
      equal((await commit(engine, write({ alive: [newId()] }))).kind, 'sessionsEnded');
      await engine.endSession(newId());
    },
  ],
  [
    'S3: one ended session among many fails the write, and the others live on',
    async ({ open, ttlMs }) => {
      const engine = await open();
      const ids = [newId(), newId(), newId()];
      for (const id of ids) await engine.openSession(id, ttlMs * 100);
      const [first = ''] = ids;
      await engine.endSession(first);
      deepEqual(await commit(engine, { ...put('a', '1'), alive: ids }), {
        kind: 'sessionsEnded',
        sessions: [first],
      });
      deepEqual(await engine.keepAlive(ids), new Set(ids.slice(1)));
    },
  ],
  [
    'if the store can tell, `timesLeft` returns the time until sessions expire, and does not renew them',
    async ({ open, ttlMs, subject }) => {
      const engine = await open();
      if (engine.timesLeft === undefined) return;
      const [living, ended] = [newId(), newId()];
      // Some stores measure a TTL in whole seconds. So use a long TTL here.
      const longMs = ttlMs * 100 + 10_000;
      for (const id of [living, ended]) await engine.openSession(id, longMs);
      await engine.endSession(ended);
      const left = await engine.timesLeft([living, ended, newId()]);
      deepEqual([...left.keys()], [living]);
      const leftMs = left.get(living) ?? 0;
      ok(
        leftMs > longMs / 2 && leftMs <= longMs + 1000,
        `timesLeft returned ${leftMs} ms for a new session with a TTL of ${longMs} ms.`,
      );

      const short = newId();
      await engine.openSession(short, ttlMs);
      for (;;) {
        const isListed = (await engine.timesLeft([short])).has(short);
        if ((await commit(engine, write({ alive: [short] }))).kind !== 'committed') break;
        ok(isListed, 'timesLeft left out a session that is still alive.');
        await subject.passTime(ttlMs / 10);
      }
    },
  ],
  [
    'opening a session again renews it',
    (trial) => lastsWhileRenewed(trial, (engine, id, ttlMs) => engine.openSession(id, ttlMs)),
  ],
  [
    'L1: expired sessions are reported in time, each to one engine, which cleans up',
    async (trial) => {
      const { open, ttlMs } = trial;
      const reported: string[] = [];
      const engines = [await open(), await open()];
      for (const engine of engines) {
        engine.watchEndings((ids) => {
          reported.push(...ids);
          void engine.forgetSessions(ids);
        });
      }
      const [one] = engines as [Engine];
      const [short, long] = [Array.from({ length: 20 }, newId), newId()];
      for (const id of short) await one.openSession(id, ttlMs);
      await one.openSession(long, ttlMs * 1000);
      const limitMs = ttlMs + one.guarantees.sweepMs + SLACK_MS;
      await until(trial, limitMs, 'The report of the ended sessions', () =>
        short.every((id) => reported.includes(id)),
      );
      await trial.subject.passTime(2 * one.guarantees.sweepMs + 50);
      deepEqual(reported.toSorted(), short.toSorted());
    },
  ],
  [
    'L1: the end of a session is reported to an engine that watches',
    async (trial) => {
      const [one, other] = [await trial.open(), await trial.open()];
      const reported = new Set<string>();
      other.watchEndings((ids) => addTo(reported, ids));
      const id = newId();
      await one.openSession(id, trial.ttlMs * 1000);
      await one.endSession(id);
      await until(trial, other.guarantees.sweepMs + SLACK_MS, 'The report of the ended session', () =>
        reported.has(id),
      );
    },
  ],
  [
    'L1: if nobody watched when a session ended, the next watcher gets the report',
    async (trial) => {
      const engine = await trial.open();
      const id = newId();
      await engine.openSession(id, trial.ttlMs * 1000);
      await engine.endSession(id);
      for (const watcher of [engine, await trial.open()]) {
        const reported = new Set<string>();
        const stop = watcher.watchEndings((ids) => addTo(reported, ids));
        // The first engine gets the report, but does not call `forgetSessions`. So the second engine gets the report too, some
        // seconds later.
        await until(trial, 3 * SLACK_MS, 'The report of the ended session', () => reported.has(id));
        stop();
      }
      await engine.forgetSessions([id]);
      const reported = new Set<string>();
      const last = await trial.open();
      last.watchEndings((ids) => addTo(reported, ids));
      await trial.subject.passTime(2 * engine.guarantees.sweepMs + 50);
      equal(reported.has(id), false);
      equal((await engine.keepAlive([id])).size, 0);
    },
  ],
  [
    'L1: an ended session is reported again until it is forgotten, because the clean-up may fail',
    async (trial) => {
      const engine = await trial.open();
      const id = newId();
      let times = 0;
      engine.watchEndings((ids) => {
        times += ids.filter((each) => each === id).length;
      });
      await engine.openSession(id, trial.ttlMs * 1000);
      await engine.endSession(id);
      await until(trial, 3 * SLACK_MS, 'The second report', () => times >= 2);
    },
  ],
  [
    'sessions that are renewed together have separate TTLs, so one of them can be a lock-delay',
    async ({ open, ttlMs, subject }) => {
      const engine = await open();
      const [holder, delay] = [newId(), newId()];
      await engine.openSession(delay, ttlMs * 30);
      await engine.openSession(holder, ttlMs);
      await engine.keepAlive([holder, delay]);
      await subject.passTime(ttlMs + engine.guarantees.sweepMs + ttlMs);
      deepEqual(await commit(engine, write({ alive: [holder, delay] })), {
        kind: 'sessionsEnded',
        sessions: [holder],
      });
    },
  ],
  [
    'the end of a session changes no data',
    async ({ open, ttlMs }) => {
      const engine = await open();
      const id = newId();
      await engine.openSession(id, ttlMs * 100);
      await mustCommit(engine, { ...put('a', '1'), alive: [id] });
      await engine.endSession(id);
      equal(await valueAt(engine, 'a'), '1');
    },
  ],
  [
    '1,000 sessions are renewed together and end together',
    async ({ open, ttlMs, subject }) => {
      const engine = await open();
      const openAll = async (longMs: number) => {
        const ids = Array.from({ length: 1000 }, newId);
        // Some stores cannot open 1,000 sessions at once within their time limit. So open 100 at a time.
        for (let i = 0; i < 1000; i += 100)
          await Promise.all(ids.slice(i, i + 100).map((id) => engine.openSession(id, longMs)));
        return { ids, longMs, alive: (await engine.keepAlive(ids)).size };
      };
      let opened = await openAll(ttlMs * 4);
      // On a busy machine, the first sessions may expire before the last one is open. Then try again with a longer TTL.
      while (opened.alive < 1000 && opened.longMs < ttlMs * 32) {
        // An engine may limit its number of sessions. The machine is busy, so we end only a few at a time.
        for (let i = 0; i < 1000; i += 10)
          await Promise.all(opened.ids.slice(i, i + 10).map((id) => engine.endSession(id)));
        opened = await openAll(opened.longMs * 2);
      }
      const { ids, longMs, alive } = opened;
      equal(alive, 1000);
      await subject.passTime(longMs + engine.guarantees.sweepMs + ttlMs);
      equal((await engine.keepAlive(ids)).size, 0);
    },
  ],
];

/** Two clocks of one machine can differ by this time, in ms. Linux gives the time since boot in hundredths of a second. */
const PRECISION_MS = 10;

/**
 * Tests that a session lasts for twice its TTL. The session is renewed each time half of the TTL has passed.
 *
 * A busy machine may renew the session too late. This says nothing about the engine, so the test then starts again with twice the
 * TTL.
 *
 * @param renew renews the session, and returns whether the session was still alive.
 */
async function lastsWhileRenewed(
  trial: Trial,
  renew: (engine: Engine, id: string, ttlMs: number) => Promise<boolean>,
): Promise<void> {
  const engine = await trial.open();
  for (let ttlMs = trial.ttlMs; ; ttlMs *= 2) {
    const late = await renewedTooLate(trial, engine, ttlMs, renew);
    if (!late) return;
    ok(ttlMs < 32 * trial.ttlMs, `No session of ${ttlMs} ms could be renewed in time on this machine.`);
  }
}

/**
 * @returns whether the session ended because the test renewed it too late.
 * @throws AssertionError if the session ended before its TTL had passed.
 */
async function renewedTooLate(
  { subject }: Trial,
  engine: Engine,
  ttlMs: number,
  renew: (engine: Engine, id: string, ttlMs: number) => Promise<boolean>,
): Promise<boolean> {
  const id = newId();
  let renewedAt = clock.monotonicMs();
  const isWithinTtl = () => clock.monotonicMs() - renewedAt < ttlMs - PRECISION_MS;
  equal(await engine.openSession(id, ttlMs), true);
  for (let i = 0; i < 4; i += 1) {
    await subject.passTime(ttlMs / 2);
    const startedAt = clock.monotonicMs();
    if (!(await renew(engine, id, ttlMs))) {
      equal(isWithinTtl(), false, 'The session ended before its TTL had passed.');
      return true;
    }
    renewedAt = startedAt;
  }
  const { kind } = await commit(engine, write({ alive: [id], puts: [{ key: 'a', value: '1' }] }));
  if (kind === 'sessionsEnded' && !isWithinTtl()) return true;
  equal(kind, 'committed');
  return false;
}

function addTo(reported: Set<string> | undefined, ids: readonly string[]): void {
  for (const id of ids) reported?.add(id);
}
