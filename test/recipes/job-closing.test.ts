import { describe, expect, it } from 'vitest';
import { pause } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

/** The connection breaks, and the write never arrives in time to matter. */
const RESET = { kind: 'late', delayMs: 600_000 };

/** Closes a client whose call for tick 2 waits behind its own run of tick 1. Its next commits get these faults. */
async function closeWith(commitFaults: object[]) {
  const world = new World();
  const [{ pawl, clock, faults }, other] = [world.process(), world.process()];
  pawl.oncePer('job', { exactly: 1 }, ({ signal }) => pause(clock, 60_000, signal)).catch(() => {});
  await world.advance(10);
  const waiting = pawl.oncePer('job', { exactly: 2 }, () => {}, { waitMs: 60_000 }).catch((error) => error);
  await world.advance(10);
  const failures = [];
  let failedAtMs: number | undefined;
  pawl.on('closeFailed', ({ names }) => {
    failures.push(...names);
    failedAtMs = world.time.nowMs;
  });
  const left = [...commitFaults];
  faults.onCall = (method) => (method === 'commit' ? left.shift() : undefined);
  const startMs = world.time.nowMs;
  await world.settle(pawl.close({ drainMs: 0 }));
  // If the client can't confirm the cancel, the caller must hear that its tick may be lost (J2).
  expect((await waiting).code).toBe(failures.length === 0 ? 'PAWL_CLOSED' : 'PAWL_OUTCOME_UNKNOWN');
  return {
    world,
    other: other.pawl,
    failures,
    attempts: commitFaults.length - left.length,
    seconds: Math.round(((failedAtMs ?? world.time.nowMs) - startMs) / 1000),
  };
}

describe('a client that closes while one of its jobs waits for a tick', () => {
  it.each([
    ['a connection reset', [RESET]],
    ['three connection resets', [RESET, RESET, RESET]],
    ['a refused connection', [{ kind: 'refused' }]],
  ])('J2: leaves the tick to another instance after %s', async (_, faults) => {
    const { world, other, failures } = await closeWith(faults);
    expect(await world.settle(other.oncePer('job', { exactly: 2 }, () => {}))).toMatchObject({ ran: true });
    expect(failures).toEqual([]);
  });

  it('L1: has time to end its session after it has repeated the cancel on a slow connection', async () => {
    const { failures } = await closeWith([RESET, { delayMs: 2800 }, { delayMs: 2800 }]);
    expect(failures).toEqual([]);
  });

  it('U1: only waits for two connection attempts if the store is down', async () => {
    const { failures, attempts } = await closeWith(Array(9).fill({ kind: 'refused' }));
    expect([failures, attempts]).toEqual([['job'], 2]);
  });

  it('U1: keeps to the timeouts of its two steps, however slow the repeated cancel is', async () => {
    const slowly = { delayMs: 4000 };
    const { seconds } = await closeWith([{ kind: 'refused', ...slowly }, slowly, slowly]);
    expect(seconds).toBeLessThanOrEqual(10);
  });

  it('U1: gives up after one timeout if the store goes silent after a reset', async () => {
    const { failures, seconds } = await closeWith([RESET, { delayMs: 60_000 }]);
    expect([failures, seconds]).toEqual([['job'], 5]);
  });
});
