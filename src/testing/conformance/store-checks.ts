import { deepEqual, equal, ok } from 'node:assert/strict';
import type { Engine } from '../../engines/engine.ts';
import { type Check, commit, mustCommit, newId, put, valueAt, write } from './subject.ts';

/** Tests for reads and writes: conditions, batches, versions, and ranges of keys. */
export const storeChecks: readonly Check[] = [
  [
    'a write may have as many conditions as maxConditions says, or 512 if the engine states no limit',
    async ({ open }) => {
      const engine = await open();
      const keys = Array.from({ length: Math.min(engine.maxConditions ?? 512, 512) }, (_, i) => `key/${i}`);
      const conditions = keys.map((key) => ({ key, version: null }));
      await mustCommit(engine, write({ conditions, puts: keys.map((key) => ({ key, value: key })) }));
      for (const key of [keys[0], keys.at(-1)] as string[]) equal(await valueAt(engine, key), key);
    },
  ],
  [
    'S2: a write with a false condition does not happen, and its result names the key',
    async ({ open }) => {
      const engine = await open();
      const first = await mustCommit(engine, put('a', '1', null));
      deepEqual(await commit(engine, put('a', '2', null)), { kind: 'conflict', keys: ['a'] });
      const second = await mustCommit(engine, put('a', '2', first));
      deepEqual(await commit(engine, put('a', '3', first)), { kind: 'conflict', keys: ['a'] });
      equal(await valueAt(engine, 'a'), '2');
      await mustCommit(engine, write({ deletes: ['a'], conditions: [{ key: 'a', version: second }] }));
      deepEqual(await commit(engine, put('a', '4', second)), { kind: 'conflict', keys: ['a'] });
      equal(await valueAt(engine, 'a'), undefined);
    },
  ],
  [
    'S2: a key that was deleted and put again has another version',
    async ({ open }) => {
      const engine = await open();
      const first = await mustCommit(engine, put('a', 'x'));
      await mustCommit(engine, write({ deletes: ['a'] }));
      await mustCommit(engine, put('a', 'x'));
      equal((await commit(engine, put('a', 'y', first))).kind, 'conflict');
    },
  ],
  [
    'a write happens completely or not at all',
    async ({ open }) => {
      const engine = await open();
      await mustCommit(engine, put('there', '1'));
      const result = await commit(
        engine,
        write({
          conditions: [{ key: 'missing', version: 1n }],
          puts: [{ key: 'a', value: '1' }],
          deletes: ['there'],
        }),
      );
      equal(result.kind, 'conflict');
      equal(await valueAt(engine, 'a'), undefined);
      equal(await valueAt(engine, 'there'), '1');
    },
  ],
  [
    'a write without changes only checks its conditions and sessions, and uses no version',
    async ({ open, ttlMs }) => {
      const [one, other] = [await open(), await open()];
      const [living, ended] = [newId(), newId()];
      for (const id of [living, ended]) await one.openSession(id, ttlMs * 100);
      await one.endSession(ended);
      const version = await mustCommit(one, put('a', '1'));
      const checkOnly = (alive: string[], at: bigint | null) =>
        write({ alive, conditions: [{ key: 'a', version: at }] });
      const responses = await other.commit([
        checkOnly([living], version),
        checkOnly([living], version + 1n),
        checkOnly([], null),
        checkOnly([living, ended], version),
      ]);
      const [first, ...others] = responses;
      ok(first?.kind === 'committed' && first.version >= version);
      deepEqual(others, [
        { kind: 'conflict', keys: ['a'] },
        { kind: 'conflict', keys: ['a'] },
        { kind: 'sessionsEnded', sessions: [ended] },
      ]);
      ok((await mustCommit(one, put('a', '2', version))) > first.version);
    },
  ],
  [
    'each write of a batch has its own result, and sees the writes before it',
    async ({ open }) => {
      const engine = await open();
      const results = await engine.commit([put('a', '1', null), put('a', '2', null), put('b', '1', null)]);
      deepEqual(
        results.map((result) => result.kind),
        ['committed', 'conflict', 'committed'],
      );
      equal(await valueAt(engine, 'a'), '1');
      equal(await valueAt(engine, 'b'), '1');
      deepEqual(await engine.commit([]), []);
    },
  ],
  [
    'S1: versions only increase, across engines and after a deletion',
    async ({ open }) => {
      const engines = [await open(), await open()];
      let last = 0n;
      for (let i = 0; i < 20; i += 1) {
        const engine = engines[i % 2] ?? (await open());
        const version = await mustCommit(engine, put('a', String(i)));
        ok(version > last, `Versions are out of order: ${version} came after ${last}`);
        last = version;
        if (i % 3 === 0) await mustCommit(engine, write({ deletes: ['a'] }));
      }
    },
  ],
  [
    'S1: versions never go down within a batch, and no key has the same version twice',
    async ({ open }) => {
      const engine = await open();
      const results = await engine.commit(Array.from({ length: 50 }, (_, i) => put(`k${i}`, 'x')));
      const versions = results.map((result) => (result.kind === 'committed' ? result.version : 0n));
      for (let i = 1; i < versions.length; i += 1) ok((versions[i] ?? 0n) >= (versions[i - 1] ?? 0n));
      const { entries } = await engine.read({ keys: ['k0', 'k49'], ranges: [] });
      equal(entries.get('k0')?.version, versions[0]);
      equal(entries.get('k49')?.version, versions[49]);
      const again = await engine.commit([put('k0', 'y'), put('k1', 'y'), put('k0', 'z')]);
      const [first = 0n, , third = 0n] = again.map((result) =>
        result.kind === 'committed' ? result.version : 0n,
      );
      ok(first > (versions[49] ?? 0n) && third > first);
    },
  ],
  [
    'S1: the version can be raised and never lowered',
    async ({ open }) => {
      const engine = await open();
      await mustCommit(engine, put('a', '1'));
      await engine.raiseVersion(1_000_000n);
      const above = await mustCommit(engine, put('a', '2'));
      ok(above > 1_000_000n);
      await engine.raiseVersion(5n);
      ok((await mustCommit(engine, put('a', '3'))) > above);
    },
  ],
  [
    'S2: if many writes have the same condition, only one of them succeeds',
    async ({ open }) => {
      const engines = [await open(), await open()];
      for (let round = 0; round < 10; round += 1) {
        const key = `race-${round}`;
        const results = await Promise.all(
          Array.from({ length: 16 }, (_, i) => commit(pick(engines, i), put(key, String(i), null))),
        );
        equal(results.filter((result) => result.kind === 'committed').length, 1);
      }
    },
  ],
  [
    'S2: compare-and-set on two engines loses no increment',
    async ({ open }) => {
      const engines = [await open(), await open()];
      const increments = 200;
      let done = 0;
      const runWorker = async (engine: Engine) => {
        while (done < increments) {
          const entry = (await engine.read({ keys: ['count'], ranges: [] })).entries.get('count');
          const next = String(Number(entry?.value ?? 0) + 1);
          const result = await commit(engine, put('count', next, entry?.version ?? null));
          if (result.kind === 'committed') done += 1;
        }
      };
      await Promise.all(Array.from({ length: 8 }, (_, i) => runWorker(pick(engines, i))));
      equal(Number(await valueAt(pick(engines, 0), 'count')), done);
    },
  ],
  [
    'L2: ranges and lists are ordered by key, also across pages',
    async ({ open }) => {
      const engine = await open();
      const tickets = [3, 1, 10, 2, 100, 20].map((n) => `wait/x/${String(n).padStart(16, '0')}`);
      const others = ['wait/x%2F/1', 'wait/x', 'wait/w/1', 'wait/y/1', 'lock/x'];
      await mustCommit(engine, write({ puts: [...tickets, ...others].map((key) => ({ key, value: key })) }));
      const inOrder = [...tickets].sort();
      const { ranges } = await engine.read({
        keys: [],
        ranges: [
          { prefix: 'wait/x/', limit: 3 },
          { prefix: 'wait/x/', limit: 100 },
          { prefix: 'none/', limit: 3 },
        ],
      });
      deepEqual(
        ranges.map((range) => range.map((entry) => entry.key)),
        [inOrder.slice(0, 3), inOrder, []],
      );
      const paged: string[] = [];
      for (;;) {
        const page = await engine.list('wait/x/', 4, paged.at(-1));
        paged.push(...page.map((entry) => entry.key));
        if (page.length < 4) break;
      }
      deepEqual(paged, inOrder);
    },
  ],
  [
    'keys and values can contain all kinds of characters',
    async ({ open }) => {
      const engine = await open();
      const values = [
        '',
        '\0',
        'a\0b',
        '\u2028\u2029',
        '"\'\\`$',
        '😀𝒳',
        '\uFEFF',
        '\r\n\t',
        'é',
        'e\u0301',
        'x'.repeat(100_000),
      ];
      const names = [
        ' ',
        '%',
        '%2F',
        '..',
        '.',
        ':',
        '-',
        '_',
        'A',
        'a',
        '~',
        '{a}',
        '*',
        '?',
        '[',
        "'",
        '"',
        '\\',
        '$',
        '0',
      ];
      const keys = names.map((name) => `lock/${name}`);
      const puts = keys.map((key, i) => ({ key, value: values[i % values.length] ?? '' }));
      await mustCommit(engine, write({ puts }));
      const { entries } = await engine.read({ keys, ranges: [] });
      for (const { key, value } of puts) equal(entries.get(key)?.value, value);
      equal((await engine.list('lock/', 1000)).length, keys.length);
    },
  ],
  [
    '10,000 keys can be written, listed and counted',
    async ({ open }) => {
      const engine = await open();
      const keyOf = (i: number) => `many/${String(i).padStart(5, '0')}`;
      for (let i = 0; i < 10_000; i += 1000) {
        await mustCommit(
          engine,
          write({
            puts: Array.from({ length: 1000 }, (_, k) => ({ key: keyOf(i + k), value: String(i + k) })),
          }),
        );
      }
      let seen = 0;
      let after: string | undefined;
      for (;;) {
        const page = await engine.list('many/', 999, after);
        for (const entry of page) equal(entry.key, keyOf(seen++));
        if (page.length < 999) break;
        after = page.at(-1)?.key;
      }
      equal(seen, 10_000);
    },
  ],
  [
    'a read sees one snapshot',
    async ({ open, subject }) => {
      const [writer, reader] = [await open(), await open()];
      let writing = true;
      const writes = (async () => {
        for (let i = 0; i < 100; i += 1) {
          await mustCommit(
            writer,
            write({ puts: ['twin/1', 'twin/2', 'twin/3'].map((key) => ({ key, value: String(i) })) }),
          );
        }
        writing = false;
      })();
      while (writing) {
        const { entries, ranges } = await reader.read({
          keys: ['twin/1', 'twin/3'],
          ranges: [{ prefix: 'twin/', limit: 3 }],
        });
        const seen = new Set([...entries.values(), ...(ranges[0] ?? [])].map((entry) => entry.value));
        ok(
          seen.size <= 1,
          `A read must see a single snapshot, but it returned values from several writes: ${[...seen].join(', ')}`,
        );
        // With a simulated clock, reads alone don't advance the time that the writer needs to finish.
        await subject.passTime(1);
      }
      await writes;
    },
  ],
  [
    'two engines see the writes of each other',
    async ({ open }) => {
      const [one, other] = [await open(), await open()];
      const version = await mustCommit(one, put('a', 'from one'));
      equal(await valueAt(other, 'a'), 'from one');
      await mustCommit(other, put('a', 'from the other', version));
      equal(await valueAt(one, 'a'), 'from the other');
    },
  ],
  [
    'S9: what was committed is still there after all engines were closed, if the engine is durable',
    async ({ open }) => {
      const engine = await open();
      const version = await mustCommit(engine, put('a', 'kept'));
      await engine.close();
      const next = await open();
      if (!next.guarantees.durable) return;
      equal(await valueAt(next, 'a'), 'kept');
      ok((await mustCommit(next, put('a', 'later', version))) > version);
    },
  ],
  [
    'all calls of `close` wait for the same end',
    async ({ open }) => {
      const engine = await open();
      await mustCommit(engine, put('a', '1'));
      let closed = false;
      const closing = engine.close().then(() => {
        closed = true;
      });
      await engine.close();
      ok(closed, 'The second call to close() resolved before the first one had finished.');
      await closing;
    },
  ],
];

function pick(engines: readonly Engine[], index: number): Engine {
  const engine = engines[index % engines.length];
  if (engine === undefined) throw new Error('There is no engine to pick.');
  return engine;
}
