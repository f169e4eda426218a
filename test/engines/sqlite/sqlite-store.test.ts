import { DatabaseSync } from 'node:sqlite';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { SqliteConnection } from '../../../src/engines/sqlite/connection.ts';
import { sqliteEngine } from '../../../src/engines/sqlite/index.ts';
import { MAX_TOKEN } from '../../../src/tokens/token.ts';
import { MachineClock, newPath, open, put, until, write } from './sqlite-fixture.ts';

/** Takes SQLite's lock for writing, as another process could do. */
function lockOut(path: string): { release(): void } {
  const db = new DatabaseSync(path);
  onTestFinished(() => db.close());
  db.exec('BEGIN IMMEDIATE');
  return { release: () => db.exec('ROLLBACK') };
}

describe('the SQLite store', () => {
  it('round-trips arbitrary strings as keys and values', async () => {
    const path = newPath();
    const [engine, other] = [await open(path), await open(path)];
    const text = fc.string({ unit: 'binary' });
    const check = fc.property(text, text, async (key, value) => {
      const version = await put(engine, key, value);
      const { entries } = await engine.read({ keys: [key], ranges: [] });
      expect(entries.get(key)).toMatchObject({ key, value });
      const listed = await engine.list(key, 1);
      expect(listed[0]).toMatchObject({ key, value });
      const taken = write({ conditions: [{ key, version }], deletes: [key] });
      const results = [...(await other.commit([taken])), ...(await engine.commit([taken]))];
      expect(results.map(({ kind }) => kind)).toEqual(['committed', 'conflict']);
    });
    await fc.assert(check, {
      numRuns: 100,
      examples: [
        ['', ''],
        ['\0', 'a\0b'],
        ['\uFEFFkey', '\uFEFF'],
      ],
    });
  });

  it('treats a lone surrogate as U+FFFD in keys, values and prefixes', async () => {
    const path = newPath();
    const [engine, other] = [await open(path), await open(path)];
    const [half, whole] = ['key/\uD800', 'key/\uFFFD'];
    const version = await put(engine, half, half);
    for (const listed of [await engine.list('', 2), await engine.list(half, 2)])
      expect(listed).toEqual([{ key: whole, value: whole, version }]);
    const { entries } = await engine.read({ keys: [half], ranges: [] });
    expect(entries.get(half)).toEqual({ key: half, value: whole, version });
    const results = await other.commit([write({ conditions: [{ key: whole, version }], deletes: [half] })]);
    expect(results.map(({ kind }) => kind)).toEqual(['committed']);
    expect(await engine.list('', 1)).toEqual([]);
  });

  it('lists by prefix in the order of bytes, page by page', async () => {
    const engine = await open(newPath());
    const keys = ['a', 'a\0', 'a/', 'a/\u{1F600}', 'a/\uFFFF', 'a/b', 'a\u{10FFFF}', 'b', ''];
    await engine.commit([write({ puts: keys.map((key) => ({ key, value: key })) })]);
    const inOrder = [...keys].sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
    for (const prefix of ['', 'a', 'a/', 'c']) {
      const listed: string[] = [];
      for (;;) {
        const page = await engine.list(prefix, 2, listed.at(-1));
        listed.push(...page.map(({ key }) => key));
        if (page.length < 2) break;
      }
      expect(listed).toEqual(inOrder.filter((key) => key.startsWith(prefix)));
    }
  });

  it('S1: counts up to MAX_TOKEN, and then fails rather than repeat a version', async () => {
    const engine = await open(newPath());
    expect(await engine.raiseVersion(MAX_TOKEN - 2n)).toBe(0n);
    expect(await engine.raiseVersion(5n)).toBe(MAX_TOKEN - 2n);
    expect(await put(engine, 'key', 'value')).toBe(MAX_TOKEN - 1n);
    expect(await put(engine, 'key', 'value')).toBe(MAX_TOKEN);
    await expect(put(engine, 'key', 'value')).rejects.toMatchObject({ code: 'PAWL_STORE_UNUSABLE' });
    const { entries } = await engine.read({ keys: ['key'], ranges: [] });
    expect(entries.get('key')?.version).toBe(MAX_TOKEN);
  });

  it.each([-1n, 0n, MAX_TOKEN, 2n ** 70n])('S1: rejects raising the version to %s', async (version) => {
    const engine = await open(newPath());
    await expect(engine.raiseVersion(version)).rejects.toMatchObject({ code: 'PAWL_INVALID_ARGUMENT' });
  });

  it('batches concurrent commits into one transaction, in order', async () => {
    const path = newPath();
    const engine = await open(path);
    const watcher = new DatabaseSync(path);
    const dataVersion = () => Number(watcher.prepare('PRAGMA data_version').get()?.data_version);
    const before = dataVersion();
    const versions = await Promise.all(Array.from({ length: 100 }, (_, i) => put(engine, `key/${i}`, '')));
    expect(versions).toEqual(Array.from({ length: 100 }, (_, i) => versions[0] + BigInt(i)));
    expect(dataVersion()).toBe(before + 1);
    watcher.close();
  });

  it('L5: fails after the busy timeout, saying that another process holds the write lock', async () => {
    const path = newPath();
    const engine = await open(path, { busyTimeoutMs: 30 });
    const { release } = lockOut(path);
    const [writing, session] = [put(engine, 'key', 'value'), engine.openSession('session', 1000)];
    for (const call of [writing, session]) {
      await expect(call).rejects.toMatchObject({
        code: 'PAWL_ENGINE_UNAVAILABLE',
        outcome: 'definite',
        message: expect.stringContaining('was locked by another process for 30 ms'),
      });
    }
    expect((await engine.read({ keys: ['key'], ranges: [] })).entries.size).toBe(0);
    release();
    expect(await put(engine, 'key', 'value')).toBeGreaterThan(0n);
  });

  it('waits for the write lock without blocking the event loop', async () => {
    const path = newPath();
    const engine = await open(path);
    const { release } = lockOut(path);
    let done = false;
    const writing = put(engine, 'key', 'value').finally(() => {
      done = true;
    });
    let turns = 0;
    await until(() => {
      turns += 1;
      return turns > 20;
    });
    expect(done).toBe(false);
    release();
    expect(await writing).toBeGreaterThan(0n);
  });

  it('S3, S9: flushes what grants a lock and the end of a session, but not a release or a renewal', async () => {
    const flushed: boolean[] = [];
    const { commit } = SqliteConnection.prototype;
    const spy = vi.spyOn(SqliteConnection.prototype, 'commit');
    onTestFinished(() => spy.mockRestore());
    spy.mockImplementation(function (this: SqliteConnection) {
      flushed.push(Number(this.db.prepare('PRAGMA synchronous').get()?.synchronous) >= 2);
      commit.call(this);
    });
    const clock = new MachineClock();
    const engine = await open(newPath(), { clock });
    const lastFlushed = async (work: Promise<unknown>) => {
      await work;
      return flushed.at(-1);
    };
    const release = write({ alive: ['s'], deletes: ['lock'] });
    expect(await lastFlushed(engine.openSession('s', 1000))).toBe(true);
    expect(await lastFlushed(put(engine, 'lock', 'held'))).toBe(true);
    expect(await lastFlushed(engine.keepAlive(['s']))).toBe(false);
    expect(await lastFlushed(engine.commit([release]))).toBe(false);
    await Promise.all([engine.commit([release]), put(engine, 'other', 'held')]);
    expect(flushed.at(-1)).toBe(true);
    clock.sinceBoot += 2000;
    expect(await engine.commit([release])).toEqual([{ kind: 'sessionsEnded', sessions: ['s'] }]);
    expect(flushed.at(-1)).toBe(true);
  });

  it('does not starve the event loop during a long series of reads', async () => {
    const engine = await open(newPath());
    let fired = false;
    setTimeout(() => {
      fired = true;
    }, 1);
    let reads = 0;
    for (; !fired && reads < 100_000; reads++) await engine.read({ keys: ['key'], ranges: [] });
    expect(reads).toBeLessThan(100_000);
  });

  it('delivers messages to inboxes of its own process, and of other engines on the same file', async () => {
    const path = newPath();
    const [one, two] = [await open(path), await open(path)];
    const heard: string[] = [];
    one.subscribe('one', (message, version) => heard.push(`one ${message} ${version}`));
    const stop = two.subscribe('two', (message, version) => heard.push(`two ${message} ${version}`));
    const messages = [
      { inbox: 'one', text: 'a\0' },
      { inbox: 'two', text: 'b' },
    ];
    const [{ version }] = await one.commit([write({ puts: [{ key: 'key', value: '' }], messages })]);
    await until(() => heard.length === 2);
    expect(heard.toSorted()).toEqual([`one a\0 ${version}`, `two b ${version}`]);
    stop();
    await one.commit([write({ messages })]);
    await until(() => heard.length === 3);
    expect(heard.at(-1)).toBe(`one a\0 ${version}`);
  });

  it('delivers no messages from a failed write, or from before the subscription', async () => {
    const path = newPath();
    const [one, two] = [await open(path), await open(path)];
    const messages = [{ inbox: 'inbox', text: 'early' }];
    await one.commit([write({ messages })]);
    const heard: string[] = [];
    two.subscribe('inbox', (message) => heard.push(message));
    const refused = await one.commit([
      write({
        conditions: [{ key: 'absent', version: 7n }],
        messages: [{ inbox: 'inbox', text: 'refused' }],
      }),
      write({ messages: [{ inbox: 'inbox', text: 'late' }] }),
    ]);
    expect(refused.map(({ kind }) => kind)).toEqual(['conflict', 'committed']);
    await until(() => heard.length > 0);
    expect(heard).toEqual(['late']);
  });

  it('rejects pending and later calls with PAWL_CLOSED after close()', async () => {
    const engine = await sqliteEngine({ path: newPath() });
    const late = put(engine, 'key', 'value');
    const [closing] = [engine.close(), engine.close()];
    await expect(late).rejects.toMatchObject({ code: 'PAWL_CLOSED', outcome: 'definite' });
    await closing;
    const calls = [
      () => engine.read({ keys: [], ranges: [] }),
      () => engine.list('', 1),
      () => engine.commit([]),
      () => engine.openSession('session', 1000),
      () => engine.keepAlive([]),
      () => engine.endSession('session'),
      () => engine.forgetSessions([]),
      () => engine.raiseVersion(1n),
    ];
    for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'PAWL_CLOSED' });
    expect(() => engine.subscribe('inbox', () => {})).toThrow(
      expect.objectContaining({ code: 'PAWL_CLOSED' }),
    );
    expect(() => engine.watchEndings(() => {})).toThrow(expect.objectContaining({ code: 'PAWL_CLOSED' }));
  });
});
