import { expect } from 'vitest';
import type { Engine } from '../../src/engines/engine.ts';
import { mustCommit, put } from '../../src/testing/conformance/subject.ts';

/**
 * Tests that an engine moves all its connections to a new primary, while the old one stays up and is read-only.
 *
 * @param first the engine's first call afterwards: `read`, `commit` or `keepAlive`
 * @param switchOver makes the change, and returns another engine on the new primary
 */
export async function followsThePrimary(engine: Engine, first: string, switchOver: () => Promise<Engine>) {
  const heard: string[] = [];
  engine.subscribe('inbox', (text) => heard.push(text));
  await engine.openSession('s', 600_000);
  await Promise.all([1, 2, 3].map((key) => mustCommit(engine, put(`${key}`, 'any'))));
  const other = await switchOver();
  const version = await mustCommit(other, put('new', 'any'));
  const calls = {
    read: async () => expect(await engine.list('new', 1)).toMatchObject([{ version }]),
    commit: async () => expect(await mustCommit(engine, put('mine', 'any'))).toBeGreaterThan(version),
    keepAlive: async () => expect(await engine.keepAlive(['s'])).toEqual(new Set(['s'])),
  };
  await calls[first]();
  const messages = [{ inbox: 'inbox', text: 'hello' }];
  const send = () => other.commit([{ conditions: [], alive: [], puts: [], deletes: [], messages }]);
  await expect.poll(() => send().then(() => heard), { timeout: 10_000 }).toContain('hello');
  await Promise.all(Object.values(calls).map((call) => call()));
}
