import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import * as errors from '../../src/errors/index.ts';
import { UnknownOptionError } from '../../src/errors/unknown-option.ts';
import type { Call } from '../../src/protocol/calls.ts';
import { readError, writeError } from '../../src/protocol/errors.ts';
import { readCall, readResponse, writeCall, writeResponse } from '../../src/protocol/messages.ts';
import { Outbox } from '../../src/protocol/outbox.ts';
import { ClientConnection } from '../../src/server/connection.ts';
import { serverContext } from '../../src/server/context.ts';
import { checkLimits } from '../../src/server/limits.ts';
import { Log, type LogEntry } from '../../src/server/log.ts';
import { ANYBODY } from '../../src/server/principal.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { loopback } from '../support/loopback.ts';

const name = fc
  .string({ minLength: 1, maxLength: 100, unit: 'binary' })
  .filter((text) => text.isWellFormed() && Buffer.byteLength(text) <= 512);
const session = fc.stringMatching(/^[\w-]{1,64}$/);
const id = { session, request: name };
const token = fc.bigInt({ min: 1n, max: 2n ** 63n - 1n });
const grants = fc.uniqueArray(fc.record({ name, token }), {
  minLength: 1,
  maxLength: 5,
  selector: (g) => g.name,
});
const owner = fc.dictionary(fc.string({ maxLength: 9 }), fc.string({ maxLength: 20 }), { maxKeys: 4 });
const ms = fc.nat(2_592_000_000);
const lock = fc.oneof(
  fc.record({ name, mode: fc.constantFrom('exclusive', 'shared'), permits: fc.constant(null) }),
  fc.record({ name, mode: fc.constant('exclusive'), permits: fc.integer({ min: 1, max: 1024 }) }),
);
const locks = fc.uniqueArray(lock, { minLength: 1, maxLength: 5, selector: (each) => each.name });
const forget = fc.boolean();

const untraced = fc.oneof(
  fc.record({ method: fc.constant('openSession'), ttlMs: fc.integer({ min: 1, max: 2_592_000_000 }) }),
  fc.record({ method: fc.constantFrom('keepAlive', 'closeSession', 'listen', 'unlisten'), session }),
  fc.record({
    method: fc.constant('acquire'),
    ...id,
    locks,
    wait: fc.boolean(),
    owner,
    lockDelayMs: ms,
    barging: fc.boolean(),
  }),
  fc.record({ method: fc.constant('release'), ...id, grants, forget }),
  fc.record({
    method: fc.constant('cancel'),
    ...id,
    names: fc.array(name, { minLength: 1, maxLength: 5 }),
    orphaned: fc.boolean(),
  }),
  fc.record({ method: fc.constant('transfer'), ...id, grants, to: fc.record(id), owner, forget }),
  fc.record({
    method: fc.constant('breakHold'),
    name,
    token,
    slot: fc.option(fc.nat(), { nil: undefined }),
    reason: name,
    by: name,
  }),
  fc.record({ method: fc.constant('inspect'), name }),
  fc.record({
    method: fc.constant('list'),
    prefix: fc.oneof(name, fc.constant('')),
    limit: fc.integer({ min: 1, max: 100 }),
    after: fc.option(name, { nil: undefined }),
  }),
  fc.record({ method: fc.constant('position'), ...id, name }),
) as fc.Arbitrary<Call>;
const traced = fc.record({
  traceparent: fc.stringMatching(/^00-a[\da-f]{31}-a[\da-f]{15}-[\da-f]{2}$/),
});
const calls = fc
  .tuple(untraced, fc.oneof(fc.constant({}), traced))
  .map(([call, trace]): Call => ({ ...call, ...trace }));

describe('the protocol', () => {
  it('round-trips requests through JSON', async () => {
    await fc.assert(
      fc.property(calls, (call) => {
        const message = JSON.parse(writeCall(7, call));
        expect(message.id).toBe(7);
        expect(readCall(message)).toEqual(call);
      }),
      { numRuns: 500 },
    );
  });

  it('round-trips responses through JSON', () => {
    const grant = { name: 'x', mode: 'exclusive', slot: 0, token: 2n ** 63n - 1n } as const;
    const state = {
      name: 'x',
      permits: null,
      holders: [
        { token: grant.token, slot: 0, mode: grant.mode, owner: {}, sinceMs: 5, ttlMs: 9, lockDelay: false },
      ],
      waiting: 1,
      waiters: [{ mode: 'shared', owner: { a: 'b' } }],
      lastBreak: { token: 5n, slot: 0, by: 'b', reason: 'r', atMs: 1, owner: {} },
    } as const;
    const results = [
      ['acquire', { kind: 'granted', grants: [grant] }],
      ['acquire', { kind: 'queued', ahead: 3 }],
      ['acquire', { kind: 'held', name: 'x', holders: state.holders, waiting: 0 }],
      ['acquire', { kind: 'finished', how: 'released' }],
      ['transfer', { kind: 'transferred', grants: [grant] }],
      ['release', { kind: 'notHeld' }],
      ['keepAlive', { alive: true, requests: [{ request: 'r', state: 'held', locks: ['x'], token: 1n }] }],
      ['inspect', state],
      ['list', { locks: [state], more: true }],
      ['position', null],
      ['position', 5],
      ['openSession', 'abc'],
    ] as const;
    for (const [method, result] of results)
      expect(readResponse(method, JSON.parse(writeResponse(1, method, result)).result)).toEqual(result);
  });

  it('C5: round-trips errors with their classes and fields', () => {
    // The constructors of all other classes accept strings.
    const samples = [
      new errors.HeldError('x'),
      new errors.AcquireTimeoutError('x', 50),
      new errors.QueueFullError('x', 5),
      new errors.TickDoneError('x', 1_800_000_000_000),
      new errors.LimitError('sessions', 5, 'wait'),
      new errors.TtlTooShortError('ttlMs', 5, 50, 'sqlite'),
      new errors.LeaseLostError('x', 7n, 'gone'),
      new errors.LeaseAtRiskError('x', 7n, 5000, 10_000),
      new errors.EngineUnavailableError('away', 'definite'),
      new errors.EngineUnavailableError('away', 'indefinite'),
    ];
    for (const Class of [...Object.values(errors), UnknownOptionError])
      if (Class.prototype instanceof errors.PawlError && !samples.some((each) => each.constructor === Class))
        samples.push(new Class('first', 'second', 'third'));
    for (const error of samples) {
      const again = readError(JSON.parse(JSON.stringify(writeError(error))));
      expect(again.constructor).toBe(error.constructor);
      expect({ ...again, message: again.message }).toEqual({ ...error, message: error.message });
    }
  });

  it('keeps an unknown error code from a newer server, and hides the message of an internal error', () => {
    const unknown = readError({ code: 'PAWL_NEW', message: 'm', outcome: 'definite', retryable: true });
    expect(unknown).toMatchObject({ code: 'PAWL_NEW', message: 'm', outcome: 'definite', retryable: true });
    expect(errors.isPawlError(unknown)).toBe(true);
    expect(writeError(new TypeError('secret')).message).not.toContain('secret');
    for (const garbage of [
      null,
      5,
      'x',
      [],
      {},
      { code: '__proto__' },
      { code: 'PAWL_LEASE_LOST', token: {} },
    ])
      expect(errors.isPawlError(readError(garbage))).toBe(true);
  });

  it('handles arbitrary frames without an internal server error', async () => {
    const clock = new SimulatedClock();
    const entries: LogEntry[] = [];
    const log = new Log(clock, (entry) => void entries.push(entry));
    const parts = serverContext({ engine: memoryEngine({ clock }), clock, limits: checkLimits(), log });
    const methods =
      'acquire release cancel transfer keepAlive openSession closeSession list inspect breakHold'.split(' ');
    const message = fc.record(
      {
        id: fc.oneof(fc.nat(5), fc.anything()),
        method: fc.oneof(fc.constantFrom(...methods), fc.anything()),
        params: fc.oneof(
          fc.object({ key: fc.constantFrom('session', 'request', 'locks', 'name', 'grants') }),
          fc.anything(),
        ),
      },
      { requiredKeys: [] },
    );
    const text = fc.oneof(
      fc.array(message).map((messages) => safely(messages)),
      fc.json(),
      fc.string(),
    );
    await fc.assert(
      fc.property(fc.array(text, { maxLength: 5 }), async (frames) => {
        const [near, far] = loopback();
        new ClientConnection(parts, far, ANYBODY);
        near.start({ onFrame: (frame) => void JSON.parse(frame), onClose: () => {} });
        for (const frame of frames) near.send(frame);
        await clock.advance(1);
        near.close(1000, '');
        await clock.advance(1);
      }),
      { numRuns: 300 },
    );
    expect(entries.filter(({ level }) => level === 'error')).toEqual([]);
    await parts.close();
  });

  it('batches messages that are posted together into frames, within the frame limits', async () => {
    const [near, far] = loopback();
    const frames: unknown[][] = [];
    far.start({ onFrame: (frame) => frames.push(JSON.parse(frame)), onClose: () => {} });
    const outbox = new Outbox(near, { frameBytes: 100, messagesPerFrame: 10 });
    for (let i = 0; i < 25; i += 1) outbox.post(String(i));
    outbox.post(JSON.stringify('x'.repeat(200)));
    outbox.post('1');
    await new Promise((resolve) => setTimeout(resolve, 1));
    expect(frames.map((frame) => frame.length)).toEqual([10, 10, 5, 1, 1]);
    expect(frames.flat()).toHaveLength(27);
  });
});

function safely(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch {
    return '[]';
  }
}
