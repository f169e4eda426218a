import { holderFields, mode } from '../../protocol/calls.ts';
import {
  described,
  flag,
  labels,
  list,
  named,
  nullable,
  number,
  object,
  oneOf,
  text,
  token,
  type ValueOf,
  variants,
} from '../../protocol/codecs.ts';

/** The answers for the dashboard. Other programs can get them by HTTP too. Times are in ms since the epoch. */

const lostGrant = {
  token,
  slot: number,
  owner: labels,
  sinceMs: number,
  atMs: number,
  by: described('Who broke the lock; null if the session ended.', nullable(text)),
  reason: nullable(text),
};

const lease = named(
  'Lease',
  object({
    ...holderFields,
    leftMs: described(
      'How long it still lasts unless it is renewed; null if the store cannot tell.',
      nullable(number),
    ),
  }),
);

const surveyedLock = {
  name: text,
  permits: nullable(number),
  holders: list(lease),
  waiting: number,
  waitingSinceMs: described('Since when the first in line waits.', nullable(number)),
};

const troubles = list(
  named(
    'Trouble',
    variants('kind', {
      /**
       * The holder has not renewed its lease for more than half of the TTL. Normally, a client renews after a third of the TTL.
       * After half of the TTL without a renewal, it stops its work.
       */
      late: { token, owner: labels, leftMs: number, ttlMs: number },
      lost: lostGrant,
      queue: { waiting: number, sinceMs: nullable(number) },
    }),
  ),
);
/** A reason why an operator should look at a lock, such as a long queue. */
export type Trouble = ValueOf<typeof troubles>[number];

const row = named(
  'LockRow',
  object({
    ...surveyedLock,
    held: described('How many hold it. `holders` has the first of them.', number),
    troubles,
    mayBreak: flag,
  }),
);
export type LockRow = ValueOf<typeof row>;

/** An overview of all locks in the store. All servers of this store give the same answer. */
export const overviewPage = named(
  'Overview',
  object({
    nowMs: number,
    inUse: number,
    waiting: number,
    complete: described('False if there are too many locks to read all of them.', flag),
    needAttention: number,
    attention: list(row),
    lostAtMs: described('When grants were lost in the last 15 minutes.', list(number)),
    found: described('How many locks match the search.', number),
    locks: list(row),
  }),
);
export type OverviewPage = ValueOf<typeof overviewPage>;

const lockEvent = object({
  kind: oneOf('granted', 'released', 'renewedLate', 'expired', 'broken'),
  atMs: number,
  token: nullable(token),
  owner: described('The holder; null if it is no longer known.', nullable(labels)),
  by: nullable(text),
  reason: nullable(text),
});
export type LockEvent = ValueOf<typeof lockEvent>;

export const lockPage = named(
  'LockPage',
  object({
    nowMs: number,
    lock: object(surveyedLock),
    waiters: described('The first in line.', list(object({ mode, owner: labels, sinceMs: number }))),
    lost: list(object(lostGrant)),
    troubles,
    mayBreak: flag,
    you: described('The name of the token or certificate; null without authentication.', nullable(text)),
    events: described(
      'The newest first. Releases, and grants that were released, are known only for this server.',
      list(lockEvent),
    ),
  }),
);
export type LockPage = ValueOf<typeof lockPage>;

const counts = list(nullable(number));

/** How much one server had to do. Each list has one value for each interval of `everyMs`, the oldest first. */
export const activityView = named(
  'Activity',
  object({
    everyMs: number,
    endedAtMs: described('When the last interval ended.', number),
    grants: described('null before the server was started.', counts),
    waitP99Ms: described('99 of 100 grants took less time than this; null without grants.', counts),
    storeErrors: described('Requests that failed because the store could not be reached.', counts),
  }),
);
export type ActivityView = ValueOf<typeof activityView>;
