import { onTestFinished } from 'vitest';
import { Release, SECOND } from './release.ts';

export const FIRST = new Release('4c317ed');
export const LONG = { ttlMs: 600_000 };

/** An engine of a release, or of today's code, and a client on it. Both are closed at the end of the test. */
export async function clientOf(release: Release | 'today', kind: string, options: object) {
  const load = (entry: string) => (release === 'today' ? import(entry) : release.load(entry));
  const engine = await (await load(`pawl/engines/${kind}`))[`${kind}Engine`](options);
  const { open, connect } = await load('pawl');
  const pawl = await (release === FIRST ? open : connect)(engine);
  onTestFinished(async () => {
    // The engine goes first: a client of 4c317ed keeps trying to release its locks in a store that was upgraded.
    await engine.close();
    await pawl.close().catch(() => {});
  });
  return { engine, pawl };
}

export { SECOND };
