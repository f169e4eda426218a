import { describe, expect, it } from 'vitest';
import { eventsOf } from '../../src/server/overview/timeline.ts';

type Snapshot = Parameters<typeof eventsOf>[0];

describe('the history of a lock', () => {
  it.each(['admin', null])(
    'orders the loss of a lease before the next grant, even if it was recorded later (by %s)',
    (by) => {
      const snapshot = {
        lock: { permits: null, holders: [{ token: 4n, owner: {}, sinceMs: 200, lockDelay: false }] },
        lost: [{ token: 1n, owner: {}, sinceMs: 100, atMs: 201, by, reason: null }],
        lossVersions: [],
      } as unknown as Snapshot;
      const events = eventsOf(snapshot, [], 0).map(({ kind, token }) => `${kind} ${token}`);
      expect(events).toEqual(['granted 4', `${by === null ? 'expired' : 'broken'} 1`, 'granted 1']);
    },
  );
});
