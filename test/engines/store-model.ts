import * as fc from 'fast-check';
import { expect } from 'vitest';
import type { ConditionalWrite, Engine, Entry } from '../../src/engines/engine.ts';
import { createPair, newId, put, removePair, write } from '../../src/testing/conformance/subject.ts';

/* Engines cache what they have seen. Random calls through two of them show whether one relies on what the other has changed. */

/** A database's collation could take some of these for the same key. */
const key = fc.constantFrom('lock/a', 'lock/A', 'lock/a ', 'lock/ä');
const keys = fc.uniqueArray(key, { minLength: 2, maxLength: 2 });
const expected = fc.constantFrom('current', 'current', 'current', 'previous', 'missing');
const session = fc.constantFrom('live', 'live', 'live', 'live', 'ended');
const aWrite = fc.record({
  shape: fc.constantFrom('grant', 'release', 'update', 'replace', 'putOther', 'deleteOther', 'check'),
  keys,
  expected: fc.tuple(expected, expected),
  session,
});
const call = fc.oneof(
  { weight: 8, arbitrary: fc.record({ batch: fc.tuple(aWrite) }) },
  { weight: 5, arbitrary: fc.record({ batch: fc.array(aWrite, { minLength: 2, maxLength: 4 }) }) },
  { weight: 3, arbitrary: fc.record({ read: keys }) },
  { weight: 1, arbitrary: fc.record({ raiseBy: fc.constantFrom(-5n, 0n, 10n ** 9n) }) },
  { weight: 1, arbitrary: fc.constant({ endsSession: true }) },
);

/** Makes random calls, one after the other, and compares each result with a map of what the store must contain. */
export async function behavesLikeOneStore(engines: readonly Engine[], calls: number): Promise<void> {
  const stored = new Map<string, Entry>();
  const previous = new Map<string, bigint>();
  const sessions = { live: newId(), ended: 'never-opened' };
  let highest = 0n;
  const versionOf = (key: string) => stored.get(key)?.version ?? null;

  function build({ shape, keys, expected, session }): ConditionalWrite {
    const [first, second] = keys;
    const conditions = keys.map((key, i) => ({
      key,
      version: { current: versionOf(key), previous: previous.get(key) }[expected[i]] ?? null,
    }));
    const id = sessions[session];
    const onFirst = write({ alive: [id], conditions: [conditions[0]] });
    return {
      grant: createPair(id, keys),
      release: removePair(id, keys, [conditions[0].version, conditions[1].version]),
      update: { ...onFirst, puts: put(first, newId()).puts },
      replace: { ...onFirst, conditions, puts: put(first, newId()).puts, deletes: [second] },
      putOther: { ...onFirst, puts: put(second, newId()).puts },
      deleteOther: { ...onFirst, deletes: [second] },
      check: { ...onFirst, conditions },
    }[shape];
  }

  async function commit(engine: Engine, batch: ConditionalWrite[]): Promise<void> {
    const [before, results] = [highest, await engine.commit(batch)];
    for (const [i, { alive, conditions, puts, deletes }] of batch.entries()) {
      const { kind, version } = results[i];
      const holds =
        alive[0] === sessions.live && conditions.every((each) => versionOf(each.key) === each.version);
      expect({ batch, i, committed: kind === 'committed' }).toEqual({ batch, i, committed: holds });
      if (!holds) continue;
      for (const key of [...deletes, ...puts.map(({ key }) => key)]) {
        if (stored.has(key)) previous.set(key, versionOf(key));
        stored.delete(key);
      }
      for (const entry of puts) {
        for (const earlier of [before, previous.get(entry.key) ?? 0n])
          expect(version).toBeGreaterThan(earlier);
        stored.set(entry.key, { ...entry, version });
        if (version > highest) highest = version;
      }
    }
  }

  await engines[0].openSession(sessions.live, 40_000);
  for (const [which, { batch, read, raiseBy }] of await fc.sample(fc.tuple(fc.nat(1), call), calls)) {
    const engine = engines[which];
    if (batch) await commit(engine, batch.map(build));
    else if (read) {
      const { entries } = await engine.read({ keys: read, ranges: [] });
      expect(read.map((key) => entries.get(key))).toEqual(read.map((key) => stored.get(key)));
    } else if (raiseBy !== undefined) {
      expect(
        await engine.raiseVersion(highest + raiseBy > 0n ? highest + raiseBy : 1n),
      ).toBeGreaterThanOrEqual(highest);
      if (raiseBy > 0n) highest += raiseBy;
    } else {
      await engine.endSession(sessions.live);
      Object.assign(sessions, { ended: sessions.live, live: newId() });
      await engine.openSession(sessions.live, 40_000);
      expect([...(await engines[1 - which].keepAlive([sessions.ended, sessions.live]))]).toEqual([
        sessions.live,
      ]);
    }
  }
  expect(await engines[0].list('lock/', 9)).toEqual([...stored.keys()].sort().map((key) => stored.get(key)));
}
