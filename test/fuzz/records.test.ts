import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { lockKey, nameOfKey, nameProblem, requestOfKey } from '../../src/core/names.ts';
import { decodeNotification, encodeNotification } from '../../src/core/notifications.ts';
import * as records from '../../src/core/records.ts';
import { StoreCorruptError } from '../../src/errors/index.ts';
import { isToken, MAX_TOKEN } from '../../src/tokens/token.ts';
import { anyJson, mutatedText } from './mutations.ts';

const RUNS = 700;
const anyText = anyJson.map((each) => JSON.stringify(each));

const text = fc.string({ minLength: 1, maxLength: 8 });
const nat = fc.nat(1000);
const mode = fc.constantFrom<records.Mode[]>('exclusive', 'shared');
const owner = fc.dictionary(fc.string({ maxLength: 4 }), fc.string({ maxLength: 4 }), { maxKeys: 2 });
const token = fc.bigInt({ min: 1n, max: MAX_TOKEN }).map(String);
const permits = fc.option(fc.integer({ min: 1, max: 1024 }));
const asked = {
  session: text,
  request: text,
  mode,
  owner,
  inbox: fc.string(),
  delaySession: fc.option(text),
};
const holder = fc.record(
  { ...asked, slot: nat, token, lost: fc.boolean(), sinceMs: nat },
  {
    requiredKeys: ['session', 'request', 'mode', 'owner', 'inbox', 'delaySession', 'slot', 'lost', 'sinceMs'],
  },
);

/** An example of each kind of stored record. */
const STORED = {
  lock: fc.record({
    permits,
    holders: fc.array(holder, { maxLength: 3 }),
    nextTicket: nat,
    waiting: nat,
    nextShared: nat,
  }),
  waiter: fc.record({ ...asked, ticket: nat, barging: fc.boolean(), several: fc.boolean(), sinceMs: nat }),
  request: fc.record(
    {
      state: fc.constantFrom('waiting', 'held', 'done'),
      locks: fc.array(fc.record({ name: text, mode, permits, ticket: fc.option(nat) }), { maxLength: 3 }),
      delaySession: fc.option(text),
      inbox: fc.string(),
      how: fc.constantFrom('released', 'cancelled', 'broken', 'transferred', null),
      token,
      breaks: fc.array(fc.constantFrom('break/x/9223372036854775800-0', 'break/y/1-2'), { maxLength: 2 }),
    },
    { requiredKeys: ['state', 'locks', 'delaySession', 'how'] },
  ),
  break: fc.record({ token, slot: nat, by: text, reason: text, atMs: nat, owner }),
};

const READ: { readonly [K in keyof typeof STORED]: (stored: string) => unknown } = {
  lock: (stored) => records.decodeLock('lock/x', stored, 7n),
  waiter: (stored) => records.decodeWaiter('wait/x/1', stored),
  request: (stored) => records.decodeRequest('req/s/r', stored, 7n),
  break: (stored) => records.decodeBreak('break/x', stored),
};

/** Rules for valid records of each kind. They do not use the code under test. Every record that can be decoded must pass them. */
const FITS: { readonly [K in keyof typeof STORED]: (read: never) => boolean } = {
  lock: ({ permits: most, holders, ...counters }: records.LockRecord) =>
    isPermits(most) &&
    holders.every(
      (each) => isAsked(each) && isCount(each.slot) && isToken(each.token) && typeof each.lost === 'boolean',
    ) &&
    [counters.nextTicket, counters.waiting, counters.nextShared].every(isCount),
  waiter: (each: records.Waiter) =>
    isAsked(each) &&
    isCount(each.ticket) &&
    typeof each.barging === 'boolean' &&
    typeof each.several === 'boolean',
  request: (each: records.RequestRecord) =>
    ['waiting', 'held', 'done'].includes(each.state) &&
    each.locks.every(
      (lock) =>
        typeof lock.name === 'string' &&
        isMode(lock.mode) &&
        isPermits(lock.permits) &&
        (lock.ticket === null || isCount(lock.ticket)),
    ) &&
    isSession(each.delaySession) &&
    (each.inbox === undefined || typeof each.inbox === 'string') &&
    [null, 'released', 'cancelled', 'broken', 'transferred'].includes(each.how) &&
    (each.state !== 'held' || isToken(each.token)) &&
    (each.breaks ?? []).every((key) => typeof key === 'string' && key.startsWith('break/')),
  break: (each: records.BreakRecord) =>
    isToken(each.token) &&
    isCount(each.slot) &&
    typeof each.by === 'string' &&
    typeof each.reason === 'string' &&
    typeof each.atMs === 'number' &&
    isOwner(each.owner),
};

const isCount = (value: unknown) => Number.isSafeInteger(value) && (value as number) >= 0;
const isSession = (value: unknown) => value === null || typeof value === 'string';
const isMode = (value: unknown) => value === 'exclusive' || value === 'shared';
const isPermits = (value: unknown) => value === null || (isCount(value) && value !== 0);
const isOwner = (value: unknown) =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  Object.values(value).every((each) => typeof each === 'string');
const isAsked = (each: Pick<records.Waiter, keyof typeof asked>) =>
  [each.session, each.request, each.inbox].every((value) => typeof value === 'string') &&
  isMode(each.mode) &&
  isOwner(each.owner) &&
  isSession(each.delaySession);

describe('stored records', () => {
  const kinds = Object.keys(STORED) as (keyof typeof STORED)[];

  it.each(kinds)('a %s record is decoded to the values that were stored', async (kind) => {
    await fc.assert(
      fc.property(STORED[kind], (stored) => {
        const read = READ[kind](JSON.stringify(stored)) as object;
        expect(FITS[kind](read as never)).toBe(true);
        const again = JSON.parse(
          JSON.stringify(read, (_, value) => (typeof value === 'bigint' ? `${value}` : value)),
        );
        // If a stored grant has no token, its token is the version of its commit.
        const { holders, ...rest } = stored as { holders?: object[] };
        const expected =
          holders === undefined
            ? { ...(kind === 'request' && again.state === 'held' ? { token: '7' } : {}), ...rest }
            : { ...rest, holders: holders.map((each) => ({ token: '7', ...each })) };
        expect(again).toEqual(JSON.parse(JSON.stringify(expected)));
      }),
      { numRuns: 100 },
    );
  });

  it.each(kinds)(
    'a mutated %s record is either decoded to a valid one or throws StoreCorruptError',
    async (kind) => {
      const refused = { count: 0 };
      await fc.assert(
        fc.property(mutatedText(STORED[kind]), (stored) => {
          let read: unknown;
          try {
            read = READ[kind](stored);
          } catch (error) {
            refused.count += 1;
            expect(error).toBeInstanceOf(StoreCorruptError);
            expect((error as Error).message).toContain(' is corrupt: ');
            return;
          }
          expect(FITS[kind](read as never)).toBe(true);
        }),
        { numRuns: RUNS },
      );
      expect(refused.count).toBeGreaterThan(RUNS / 10);
    },
  );

  it('a random key either throws StoreCorruptError or decodes to a name that encodes back to it', async () => {
    const part = fc.oneof(
      fc.string(),
      fc.stringMatching(/^(%[0-9A-Fa-f]{0,2}|[a-z%])*$/),
      fc.string({ unit: 'binary' }).map((each) => encodeURIComponent(each.toWellFormed())),
    );
    await fc.assert(
      fc.property(part, (each) => {
        for (const read of [() => nameOfKey(`lock/${each}`), () => requestOfKey(`req/s/${each}`)]) {
          let name: string;
          try {
            name = read();
          } catch (error) {
            expect(error).toBeInstanceOf(StoreCorruptError);
            continue;
          }
          expect(nameProblem(name, Number.POSITIVE_INFINITY)).toBeUndefined();
          // Two different keys must not belong to the same lock.
          expect(lockKey(name)).toBe(`lock/${each.slice(each.lastIndexOf('/') + 1)}`);
        }
      }),
      { numRuns: RUNS },
    );
  });

  it('a notification round-trips, and a malformed one is ignored', async () => {
    const to = fc.record({ session: text, request: text });
    const grants = fc.array(fc.record({ name: text, mode, slot: nat, token }), { maxLength: 3 });
    const news = fc.oneof(
      fc.record({ kind: fc.constant('granted'), to, grants }),
      fc.record({ kind: fc.constantFrom('claim', 'cancelled'), to }),
      fc.record({ kind: fc.constant('broken'), to, name: text, reason: text }),
    );
    await fc.assert(
      fc.property(news, (each) => {
        const read = decodeNotification(JSON.stringify(each), 7n);
        expect(read === undefined ? undefined : JSON.parse(encodeNotification(read))).toEqual({ ...each });
      }),
      { numRuns: 100 },
    );
    await fc.assert(
      fc.property(fc.oneof(mutatedText(news), anyText), (message) => {
        const read = decodeNotification(message, 7n);
        if (read === undefined) return;
        expect([typeof read.to.session, typeof read.to.request]).toEqual(['string', 'string']);
        if (read.kind === 'broken') expect(typeof read.name).toBe('string');
        else if (read.kind === 'granted')
          expect(read.grants.every((each) => typeof each.name === 'string' && isToken(each.token))).toBe(
            true,
          );
        else expect(['claim', 'cancelled']).toContain(read.kind);
      }),
      { numRuns: RUNS },
    );
  });
});
