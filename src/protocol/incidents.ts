import * as k from './codecs.ts';

/** A grant that its holder lost. Times are in ms since the epoch. */
export const lostGrant = {
  token: k.token,
  slot: k.number,
  owner: k.labels,
  sinceMs: k.number,
  atMs: k.described(
    'When the lock was force-released, or when Pawl noticed the expiry, which can be long after it happened.',
    k.number,
  ),
  by: k.described('Who force-released the lock, or null if the session ended.', k.nullable(k.text)),
  reason: k.nullable(k.text),
  refusedAtMs: k.described(
    'When a stale write under this lease was rejected, or null if none is known.',
    k.nullable(k.number),
  ),
};

export const incident = k.named(
  'Trouble',
  k.variants('kind', {
    /** A fence rejected the valid holder, because it has seen a token that is higher than all of the store's. */
    behind: { token: k.token, highest: k.token, atMs: k.number },
    /**
     * The holder has not renewed its lease for more than half of the TTL. Normally, a client renews after a third of the TTL.
     * After half of the TTL without a renewal, it stops its work.
     */
    late: { token: k.token, owner: k.labels, leftMs: k.number, ttlMs: k.number },
    lost: lostGrant,
    queue: { waiting: k.number, sinceMs: k.nullable(k.number) },
  }),
);
/** A reason why an operator should look at a lock, such as a long queue. */
export type Incident = k.ValueOf<typeof incident>;

/** The command that fixes a store that is behind a fence, for all resources of that fence. */
export const TOKEN_FLOOR_COMMAND = 'pawl token-floor --db STORE --from FENCED_DATABASE';
