import { onTestFinished } from 'vitest';
import { type Release, release } from './release.ts';

export const LONG = { ttlMs: 600_000 };

/** An engine of a release, or of today's code, and a client on it. Both are closed at the end of the test. */
export async function clientOf(from: Release | 'today', kind: string, options: object) {
  const load = (entry: string) => (from === 'today' ? import(entry) : from.load(entry));
  const engine = await (await load(`pawl/engines/${kind}`))[`${kind}Engine`](options);
  const { open, connect } = await load('pawl');
  const pawl = await (from === release('0.1.0', '4c317ed') ? open : connect)(engine);
  onTestFinished(async () => {
    // The engine goes first: a client of 4c317ed keeps trying to release its locks in a store that was upgraded.
    await engine.close();
    await pawl.close().catch(() => {});
  });
  return { engine, pawl };
}
