import { expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { openStore } from '../../src/engines/store-address.ts';
import { commit, newId, put } from '../../src/testing/conformance/subject.ts';
import { haveStore, KINDS, startStore } from '../releases/test-stores.ts';
import { urlOf } from './store-url.ts';

const TTL_MS = 40_000;

// A store may claim a session for the cleanup by moving its deadline into the future, which makes it look unexpired.
it.for(['memory', ...KINDS.filter(haveStore)])(
  'S3: on %s, a session stays ended between its report and its cleanup',
  { timeout: 180_000 },
  async (kind) => {
    await using store = kind === 'memory' ? undefined : await startStore(kind);
    const opened = store && (await openStore(urlOf(store)));
    const engine = opened?.engine ?? memoryEngine();
    try {
      const [session, reported] = [newId(), []];
      engine.watchEndings((sessions) => reported.push(...sessions));
      await engine.openSession(session, TTL_MS);
      await engine.endSession(session);
      await expect.poll(() => reported).toContain(session);
      expect((await engine.keepAlive([session])).size).toBe(0);
      expect(await engine.keepAliveAndList?.(session, 'a', 1)).toBeUndefined();
      expect(await engine.openSession(session, TTL_MS)).toBe(false);
      expect((await commit(engine, { ...put('a', '1'), alive: [session] })).kind).toBe('sessionsEnded');
    } finally {
      await (opened ?? engine).close();
    }
  },
);
