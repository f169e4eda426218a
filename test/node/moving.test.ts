import { describe, expect, it } from 'vitest';
import { encodeNotification } from '../../src/core/notifications.ts';
import { decodeWaiter } from '../../src/core/records.ts';
import { granted, NodeSetup, newRequest } from './setup.ts';

const X = [{ name: 'x', mode: 'exclusive', permits: null }] as const;

/** Two nodes share a store. At the first node, one session holds a lock, and another session waits for it. */
async function waiting() {
  const one = new NodeSetup();
  const other = new NodeSetup(one);
  const [holder, session] = [newRequest(await one.openSession()), await one.openSession()];
  const grant = granted(await one.acquireAs(holder, X));
  const heard: string[] = [];
  const unlisten = one.node.listen(session, (event) => heard.push(`one: ${event.kind}`));
  const listenElsewhere = () => other.node.listen(session, (event) => heard.push(`other: ${event.kind}`));
  const waiter = newRequest(session);
  expect((await one.acquireAs(waiter, X, true)).kind).toBe('queued');
  const release = () => one.node.release(holder, [grant], true);
  return { one, other, session, waiter, heard, unlisten, listenElsewhere, release };
}

/** How often the node reads the store in 10 s. This time includes at least one poll. */
async function looks(setup: NodeSetup): Promise<number> {
  await setup.time.advance(1000);
  setup.callsOf('read');
  await setup.time.advance(10_000);
  return setup.callsOf('read');
}

describe('a waiter whose session goes on at another node', () => {
  it('S6: is let go by the first node once it was cancelled elsewhere, and is told nothing', async () => {
    const { one, other, waiter, heard, release } = await waiting();
    expect(await looks(one)).toBeGreaterThan(0);
    expect((await other.node.cancel(waiter, ['x'])).kind).toBe('cancelled');
    expect(await looks(one)).toBe(0);
    await release();
    await one.time.advance(1000);
    expect(heard).toEqual([]);
    expect((await one.node.inspect('x')).holders).toEqual([]);
  });

  it('S6: is let go by both where it was asked for and cancelled at the other', async () => {
    const { one, other, waiter, heard, unlisten, listenElsewhere, release } = await waiting();
    unlisten();
    listenElsewhere();
    expect((await other.acquireAs(waiter, X, true)).kind).toBe('queued');
    expect([await looks(one), (await looks(other)) > 0]).toEqual([0, true]);
    await other.node.cancel(waiter, ['x']);
    expect([await looks(one), await looks(other)]).toEqual([0, 0]);
    await release();
    await one.time.advance(1000);
    expect(heard).toEqual([]);
    expect((await other.node.inspect('x')).holders).toEqual([]);
  });

  it('is let go by the first node also if its client went away before the answer', async () => {
    const { one, session, unlisten } = await waiting();
    one.faults.failNext('commit', { delayMs: 100 });
    const answer = one.acquireAs(newRequest(session), X, true);
    unlisten();
    await one.time.advance(100);
    expect((await answer).kind).toBe('queued');
    expect(await looks(one)).toBe(0);
  });

  it('L3: waits on there in its place, and hears of its grant there only, also where its news get lost', async () => {
    for (const lost of [false, true]) {
      const { one, other, waiter, heard, unlisten, listenElsewhere, release } = await waiting();
      unlisten();
      listenElsewhere();
      await other.acquireAs(waiter, X, true);
      if (lost) for (const { faults } of [one, other]) faults.onMessage = () => 0;
      await release();
      await one.time.advance(2000);
      expect(heard).toEqual(['other: granted']);
      const [holder] = (await one.node.inspect('x')).holders;
      expect(holder?.token).toBe(granted(await other.acquireAs(waiter, X, true)).token);
    }
  });

  it('S6: is the business of that node alone, also while the first still listens and looks for lost news', async () => {
    const { one, other, waiter, heard, listenElsewhere, release } = await waiting();
    listenElsewhere();
    expect((await other.acquireAs(waiter, X, true)).kind).toBe('queued');
    await one.time.advance(5000);
    expect(await looks(one)).toBe(0);
    const giveUp = () => one.node.giveUp(waiter, ['x']);
    expect(await giveUp()).toMatchObject({ was: 'elsewhere' });
    await release();
    await one.time.advance(5000);
    expect(heard).toEqual(['other: granted']);
    expect(await giveUp()).toMatchObject({ was: 'elsewhere' });
    expect((await other.node.inspect('x')).holders).toHaveLength(1);
    // The client sent its last request to the second node. So only the second node may cancel it.
    const ended = await other.node.giveUp(waiter, ['x']);
    expect(ended).toEqual({ kind: 'cancelled', was: 'held' });
  });

  it('S6: takes no lock for nobody where a late message wakes the first node after it was cancelled elsewhere', async () => {
    const { one, other, waiter, release } = await waiting();
    const { store, faults, time } = one;
    const messages = store.list('wait/', 1).map(({ key, value }) => ({
      inbox: decodeWaiter(key, value).inbox,
      text: encodeNotification({ kind: 'claim', to: waiter }),
    }));
    faults.onMessage = () => 0;
    await other.node.cancel(waiter, ['x']);
    await release();
    await time.advance(1);
    faults.onMessage = undefined;
    store.commit({ conditions: [], alive: [], puts: [], deletes: [], messages }, time.nowMs);
    await time.advance(1);
    expect((await one.node.inspect('x')).holders).toEqual([]);
  });

  it('L3: hears of its grant where it comes back to the first and asks again', async () => {
    const { one, session, waiter, heard, unlisten, release } = await waiting();
    unlisten();
    expect(await looks(one)).toBe(0);
    const stale = one.node.listen(session, () => {});
    one.node.listen(session, (event) => heard.push(event.kind));
    await one.acquireAs(waiter, X, true);
    // An old connection of the session ends. The new connection must still get its events.
    stale();
    await release();
    await one.time.advance(1);
    expect(heard).toEqual(['granted']);
  });
});

describe('a waiter whose place the store lost', () => {
  it('L1: hears of its grant, also if it was asked for again while its node still asked for the first place', async () => {
    const one = new NodeSetup();
    const { time, store, faults, node } = one;
    const [holder, waiter] = [newRequest(await one.openSession()), newRequest(await one.openSession())];
    const heard: string[] = [];
    node.listen(waiter.session, (event) => heard.push(event.kind));
    const grant = granted(await one.acquireAs(holder, X));
    const before = store.snapshot();
    await one.acquireAs(waiter, X, true);
    const inboxes = store.list('wait/', 1).map(({ key, value }) => decodeWaiter(key, value).inbox);
    store.loseWritesSince(before);
    faults.onCall = () => ({ delayMs: 10 });
    const message = encodeNotification({ kind: 'claim', to: waiter });
    const messages = inboxes.map((inbox) => ({ inbox, text: message }));
    store.commit({ conditions: [], alive: [], puts: [], deletes: [], messages }, time.nowMs);
    await time.advance(5);
    const again = one.acquireAs(waiter, X, true);
    await time.advance(100);
    expect((await again).kind).toBe('queued');
    const released = node.release(holder, [grant], true);
    await time.advance(3000);
    expect([(await released).kind, ...heard]).toEqual(['released', 'granted']);
  });
});
