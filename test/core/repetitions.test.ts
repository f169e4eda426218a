import { describe, expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import { decodeBreak, decodeLost } from '../../src/core/records.ts';
import { acquire, cancel, release, tokenOf } from './commands.ts';
import { takeNotifications, worldWith } from './views.ts';
import type { World } from './world.ts';

function breakOf(world: World, name: string, session: string, request: string) {
  const token = tokenOf(world, name, session, request) ?? 0n;
  return { kind: 'break', session, request, name, token, reason: 'why', by: 'who', atMs: 7 } as const;
}

describe('an acquire that is retried with the same request ID', () => {
  it('S5: is a mismatch if it asks for other locks, another mode or a semaphore', () => {
    const world = worldWith('a');
    world.run(acquire('a', 'r1', 'x'));
    for (const asked of [
      'y',
      ['x', 'y'],
      [{ name: 'x', mode: 'shared' }],
      [{ name: 'x', permits: 2 }],
    ] as const) {
      expect(world.run(acquire('a', 'r1', asked))).toEqual({ kind: 'mismatch' });
    }
    expect(world.run(acquire('a', 'r1', 'x')).kind).toBe('granted');
    expect(world.lock('y')).toBeUndefined();
  });

  it('S5: is a mismatch if its list of locks is shorter, partly different or reordered', () => {
    const world = worldWith('ab');
    world.run(acquire('b', 'r', 'y'));
    for (const [request, state] of [
      [['u', 'v'], 'granted'],
      [['x', 'y'], 'queued'],
    ] as const) {
      const [first, second] = request;
      expect(world.run(acquire('a', state, request)).kind).toBe(state);
      for (const asked of [[first], [second], [first, 'z'], ['z', second], [second, first]])
        expect(world.run(acquire('a', state, asked))).toEqual({ kind: 'mismatch' });
    }
  });

  it('S5: gets the original grant, with the same token, slot and mode', () => {
    const world = worldWith('ab');
    world.run(acquire('b', 'r', [{ name: 's', permits: 3 }]));
    for (const asked of [['x', { name: 'y', mode: 'shared' }], [{ name: 's', permits: 3 }]] as const) {
      const command = acquire('a', `r${asked.length}`, asked);
      const first = world.run(command);
      expect(first.kind).toBe('granted');
      expect(world.run(command)).toEqual(first);
    }
  });

  it('S5: is reported as finished and broken after a forced release', () => {
    const world = worldWith('a');
    world.run(acquire('a', 'r1', 'x'));
    world.run(breakOf(world, 'x', 'a', 'r1'));
    expect(world.run(acquire('a', 'r1', 'x'))).toEqual({ kind: 'finished', how: 'broken' });
    expect(world.lock('x')).toBeUndefined();
  });

  it('S5: is reported as broken, rather than granted the rest, after one of its locks was force-released', () => {
    const world = worldWith('a');
    world.run(acquire('a', 'r1', ['x', 'y']));
    world.run(breakOf(world, 'x', 'a', 'r1'));
    expect(world.run(acquire('a', 'r1', ['x', 'y']))).toEqual({ kind: 'finished', how: 'broken' });
    for (const asked of [['x'], ['x', 'z']] as const)
      expect(world.run(acquire('a', 'r1', asked))).toEqual({ kind: 'mismatch' });
  });

  it('S3: a forced release returns notHeld and frees the lock if the holder’s session has ended', () => {
    const world = worldWith('a');
    world.run(acquire('a', 'r1', ['x', 'y']));
    const command = breakOf(world, 'x', 'a', 'r1');
    const ended = new Set(['a']);
    const { write, outcomes } = decide(world.load([command]), [command], { ended, maxWaiters: 9, wallMs: 0 });
    expect(outcomes).toEqual([{ kind: 'notHeld' }]);
    expect(write).toMatchObject({ alive: [], deletes: ['lock/x'] });
  });

  it('L3: from another node redirects only that waiter’s notifications to the new node', async () => {
    const world = worldWith('abc');
    world.run(acquire('a', 'r', 'x'));
    world.run(acquire('b', 'r', 'x'));
    world.run(acquire('c', 'r', 'x', { inbox: 'elsewhere' }));
    const others = world.queue('x')[0];
    const before = world.load([acquire('c', 'r', 'x')]).locks.get('x')?.version;
    expect(world.run(acquire('c', 'r', 'x'))).toEqual({ kind: 'queued', ahead: 1 });
    // If the queue of a lock changes, the version of the lock's record must change too.
    expect(world.load([acquire('c', 'r', 'x')]).locks.get('x')?.version).not.toBe(before);
    expect(world.queue('x').map(({ inbox }) => inbox)).toEqual(['inbox', 'inbox']);
    expect(world.queue('x')[0]).toEqual(others);
    expect(world.request({ session: 'c', request: 'r' })).toMatchObject({
      state: 'waiting',
      inbox: 'inbox',
    });
    world.run(release(world, 'a', 'r'));
    world.run(release(world, 'b', 'r'));
    expect((await takeNotifications(world)).map(({ kind, to }) => [kind, to.session])).toEqual([
      ['granted', 'b'],
      ['granted', 'c'],
    ]);
  });

  it('S6: gets a cancellation notification only if the cancel came from another node', async () => {
    const world = worldWith('ab');
    world.run(acquire('a', 'r', 'x'));
    for (const inbox of ['inbox', 'elsewhere']) {
      const waits = acquire('b', inbox, ['x', 'y'], { inbox: 'inbox' });
      expect(world.run(waits).kind).toBe('queued');
      world.run({ ...cancel(world, 'b', inbox), inbox });
    }
    expect(await takeNotifications(world)).toEqual([
      { kind: 'cancelled', to: { session: 'b', request: 'elsewhere' } },
    ]);
  });

  it('L2: from another node keeps the queue entries of a multi-lock waiter', () => {
    const world = worldWith('ab');
    world.run(acquire('a', 'r', 'x'));
    world.run(acquire('b', 'r', ['x', 'y'], { inbox: 'elsewhere', delaySession: 'd', owner: { by: 'b' } }));
    const [before] = world.queue('x');
    world.run(acquire('b', 'r', ['x', 'y'], { delaySession: 'd', owner: { by: 'b' } }));
    expect(world.queue('x')).toEqual([{ ...before, inbox: 'inbox' }]);
    expect(world.queue('y')).toEqual([expect.objectContaining({ several: true, inbox: 'inbox' })]);
  });

  it('L3: from another node redirects the notifications about its grants to the new node', async () => {
    const world = worldWith('a');
    world.run(acquire('a', 'r', ['x', 'y'], { inbox: 'elsewhere' }));
    const before = world.lock('x')?.holders[0];
    world.run(acquire('a', 'r', ['x', 'y']));
    expect(world.lock('x')?.holders).toEqual([{ ...before, inbox: 'inbox' }]);
    expect(world.lock('y')?.holders[0]?.inbox).toBe('inbox');
    world.run(breakOf(world, 'x', 'a', 'r'));
    expect(await takeNotifications(world)).toEqual([
      { kind: 'broken', to: { session: 'a', request: 'r' }, name: 'x', reason: 'why' },
    ]);
  });
});

describe('a forced release', () => {
  it('frees and records one lock of a list, and leaves the others held', () => {
    const world = worldWith('ab');
    world.run(acquire('a', 'r', ['x', 'y']));
    world.run(acquire('b', 'r', 'x'));
    const { token, by, reason, atMs } = breakOf(world, 'x', 'a', 'r');
    const told = { token, by, reason, atMs };
    expect(world.run(breakOf(world, 'x', 'a', 'r'))).toEqual({ kind: 'broken', owner: {} });
    expect(world.lock('x')?.holders.map(({ session }) => session)).toEqual(['b']);
    expect(world.lock('y')?.holders.map(({ session }) => session)).toEqual(['a']);
    const [record] = world.store.list('break/', 9);
    expect(decodeBreak('k', record?.value ?? '')).toEqual({ ...told, slot: 0, owner: {} });
    const [lost] = world.store.list('lost/', 9);
    expect(decodeLost('k', lost?.value ?? '')).toMatchObject({ ...told, slot: 0, owner: {} });
    expect(world.request({ session: 'a', request: 'r' })).toMatchObject({
      state: 'held',
      locks: [{ name: 'y' }],
    });
  });

  it('S4: changes and records nothing if the token, request or session is wrong', () => {
    const world = worldWith('a');
    world.run(acquire('a', 'r', 'x'));
    const own = breakOf(world, 'x', 'a', 'r');
    expect(world.run({ ...own, token: own.token + 1n })).toEqual({ kind: 'notHeld' });
    expect(world.run({ ...own, request: 'other' })).toEqual({ kind: 'notHeld' });
    expect(world.run({ ...own, session: 'b' })).toEqual({ kind: 'notHeld' });
    expect(world.store.list('br', 10)).toEqual([]);
    expect(tokenOf(world, 'x', 'a', 'r')).toBe(own.token);
  });
});
