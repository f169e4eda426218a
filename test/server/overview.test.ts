import { describe, expect, it, vi } from 'vitest';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { incidentsOf } from '../../src/node/incidents.ts';
import { LockNode } from '../../src/node/lock-node.ts';
import { MAX_LOST_GRANTS } from '../../src/node/lost-grants.ts';
import { hashToken } from '../../src/server/index.ts';
import { Activity, quantileMs } from '../../src/server/overview/activity.ts';
import type { LockPage, OverviewPage } from '../../src/server/overview/responses.ts';
import { SimulatedClock, SimulatedTime } from '../../src/testing/index.ts';
import { ask, client, running, until } from './setup.ts';

async function overview(url: string, query = '', headers = {}): Promise<OverviewPage> {
  const { status, body } = await ask(url, 'GET', `/v1/overview?${query}`, undefined, headers);
  expect([status, body]).toEqual([200, body]);
  return body as unknown as OverviewPage;
}

async function timeline(url: string, lock: string): Promise<LockPage> {
  const { body } = await ask(url, 'GET', `/v1/timeline?${new URLSearchParams({ lock })}`);
  return body as unknown as LockPage;
}

const kinds = ({ events }: LockPage) => events.map(({ kind, token }) => `${kind} ${token}`);

describe('the overview', () => {
  it('is the same at every server of a store: holders, leases, queues and losses', async () => {
    const store = new MemoryStore();
    const [one, other] = [
      await running({ engine: memoryEngine({ store }) }),
      await running({ engine: memoryEngine({ store }) }),
    ];
    const [a, b, c] = [
      await client(one.server.url),
      await client(one.server.url),
      await client(one.server.url),
    ];
    const held = await a.acquire('x', { ttlMs: 60_000, owner: { text: 'first' } });
    const waiting = [b.acquire('x', { waitMs: 60_000 }), c.acquire('x', { waitMs: 60_000 })];
    await until(async () => (await overview(other.server.url)).waiting === 2);
    const seen = await overview(other.server.url);
    expect(seen).toMatchObject({ inUse: 1, waiting: 2, needAttention: 0, found: 1, complete: true });
    const [row] = seen.locks;
    expect(row).toMatchObject({ name: 'x', held: 1, waiting: 2, troubles: [], mayBreak: true });
    expect(row?.waitingSinceMs).toBeGreaterThan(seen.nowMs - 60_000);
    const [holder] = row?.holders ?? [];
    expect(holder).toMatchObject({ token: String(held.token), ttlMs: 60_000, owner: { text: 'first' } });
    expect(holder?.leftMs).toBeGreaterThan(30_000);
    expect(holder?.leftMs).toBeLessThanOrEqual(60_000);

    await a.breakLock('x', { token: held.token, reason: 'stuck', by: 'me' });
    const next = await waiting[0];
    await next?.release();
    const last = await waiting[1];
    await until(async () => (await overview(other.server.url)).needAttention === 1);
    const [troubled] = (await overview(other.server.url)).attention;
    expect(troubled?.troubles).toMatchObject([{ kind: 'lost', token: String(held.token), reason: 'stuck' }]);
    // This server handled all these events. The other server knows only the events that are in the store.
    expect(kinds(await timeline(one.server.url, 'x'))).toEqual([
      `granted ${last?.token}`,
      `released ${next?.token}`,
      `granted ${next?.token}`,
      `broken ${held.token}`,
      `granted ${held.token}`,
    ]);
    expect(kinds(await timeline(other.server.url, 'x'))).toEqual([
      `granted ${last?.token}`,
      `broken ${held.token}`,
      `granted ${held.token}`,
    ]);
  });

  it('lists only the locks that an access token may read, and marks those it may break', async () => {
    const auth = [
      {
        name: 'app',
        sha256: hashToken('app'),
        permissions: [
          { prefix: 'app/', rights: ['read', 'acquire'] as const },
          { prefix: 'app/b', rights: ['break'] as const },
        ],
      },
      { name: 'all', sha256: hashToken('all'), permissions: [{ prefix: '', rights: ['admin'] as const }] },
    ];
    const { server } = await running({ auth });
    const pawl = await client(server.url, { token: 'all' });
    for (const name of ['app/a', 'app/b', 'other']) await pawl.acquire(name);
    const headers = { authorization: 'Bearer app' };
    const seen = await overview(server.url, '', headers);
    expect(seen.inUse).toBe(2);
    const rights = seen.locks.map(({ name, mayBreak }) => [name, mayBreak]).sort();
    expect(rights).toEqual([
      ['app/a', false],
      ['app/b', true],
    ]);
    expect((await ask(server.url, 'GET', '/v1/timeline?lock=other', undefined, headers)).status).toBe(403);
    const { body } = await ask(server.url, 'GET', '/v1/timeline?lock=app/b', undefined, headers);
    expect(body).toMatchObject({ mayBreak: true, you: 'app' });
    for (const path of ['overview', 'activity', 'timeline?lock=app/a'])
      expect((await ask(server.url, 'GET', `/v1/${path}`)).status).toBe(401);
  });

  it('omits idle jobs, although their lock records remain in the store', async () => {
    const { server, engine } = await running();
    const pawl = await client(server.url);
    const during = await pawl.oncePer('nightly', { exactly: 1000 }, () => overview(server.url));
    expect(during).toMatchObject({ value: { inUse: 1, locks: [{ name: 'nightly' }] } });
    expect(await engine.list('lock/', 10)).toHaveLength(1);
    await until(async () => (await overview(server.url)).found === 0);
  });

  it('searches names, owners and tokens, and rejects invalid paging parameters', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    await pawl.acquire('Invoice:1', { owner: { job: 'Nightly' } });
    const { token } = await pawl.acquire('invoice:2');
    await pawl.acquire('other');
    const names = async (search: string) =>
      (await overview(server.url, String(new URLSearchParams({ search })))).locks
        .map(({ name }) => name)
        .sort();
    expect(await names('INVOICE')).toEqual(['Invoice:1', 'invoice:2']);
    expect(await names('nightly')).toEqual(['Invoice:1']);
    expect(await names(String(token))).toContain('invoice:2');
    expect(await names('nothing')).toEqual([]);
    const page = await overview(server.url, 'from=1&limit=1');
    expect([page.found, page.locks.length]).toEqual([3, 1]);
    for (const query of ['from=-1', 'limit=0', 'limit=101', 'limit=x'])
      expect((await ask(server.url, 'GET', `/v1/overview?${query}`)).status).toBe(400);
  });
});

describe('a lease that has expired, but that no node has removed yet', () => {
  async function expired(canTellTimes = true) {
    const clock = new SimulatedClock();
    const engine = Object.assign(memoryEngine({ clock }), { watchEndings: () => () => {} });
    if (!canTellTimes) Object.defineProperty(engine, 'timesLeft', { value: undefined });
    const { url } = (await running({ clock, engine })).server;
    const { token } = (await ask(url, 'POST', '/v1/locks/x/acquire', { ttlMs: 1000 })).body;
    await clock.advance(2000);
    return { url, token, clock };
  }

  it.for([true, false])(
    'is a loss, and its lock is not in use (with timesLeft: %s)',
    async (canTellTimes) => {
      const { url, token } = await expired(canTellTimes);
      const troubles = [{ kind: 'lost', token, by: null }];
      expect(await overview(url)).toMatchObject({
        inUse: 0,
        locks: [{ troubles }],
        warnings: [{ locks: 1 }],
      });
      expect(await timeline(url, 'x')).toMatchObject({ troubles, events: [{ kind: 'expired' }, {}] });
    },
  );

  it('keeps its warning, and counts once, when the next acquire records the loss', async () => {
    const { url, clock } = await expired();
    const [{ id }] = (await overview(url)).warnings;
    await clock.advance(2000);
    await ask(url, 'POST', '/v1/locks/x/acquire', { ttlMs: 60_000 });
    expect(await overview(url)).toMatchObject({
      inUse: 1,
      warnings: [{ id }],
      lostAtMs: [expect.any(Number)],
    });
  });

  it.for(['overview', 'timeline'])(
    'is not confused with a holder that leaves while the %s is read',
    async (page) => {
      const { server, engine } = await running();
      const pawl = await client(server.url);
      const lease = await pawl.acquire('x');
      const timesLeft = engine.timesLeft.bind(engine);
      vi.spyOn(engine, 'timesLeft').mockImplementationOnce(async (sessions) => {
        await lease.release();
        await pawl.close();
        return timesLeft(sessions);
      });
      const found =
        page === 'overview'
          ? (await overview(server.url)).warnings
          : (await timeline(server.url, 'x')).troubles;
      expect([lease.held, found]).toEqual([false, []]);
    },
  );
});

describe("a lock's timeline", () => {
  it('records a late renewal', async () => {
    const clock = new SimulatedClock();
    const { server } = await running({ clock, engine: memoryEngine({ clock }) });
    const { session } = (await ask(server.url, 'POST', '/v1/sessions', { ttlMs: 6000 })).body;
    await ask(server.url, 'POST', '/v1/locks/x/acquire', { session, request: 'r' });
    const renew = () => ask(server.url, 'POST', `/v1/sessions/${session}/keepalive`, {});
    for (const pauseMs of [0, 10, 3100]) {
      await clock.advance(pauseMs);
      expect((await renew()).status).toBe(200);
    }
    const { events } = await timeline(server.url, 'x');
    expect(events.map(({ kind }) => kind)).toEqual(['renewedLate', 'granted']);
  });

  it("shows the holder even if the engine can't report a lease's remaining time", async () => {
    const engine = memoryEngine();
    Object.defineProperty(engine, 'timesLeft', { value: undefined });
    const { server } = await running({ engine });
    const pawl = await client(server.url);
    await pawl.acquire('x', { ttlMs: 7000 });
    const expected = [{ ttlMs: 7000, leftMs: null }];
    expect((await timeline(server.url, 'x')).lock.holders).toMatchObject(expected);
    expect((await overview(server.url)).locks).toMatchObject([{ holders: expected, troubles: [] }]);
  });

  it('shows an expired holder that still blocks the lock during its lock-delay', async () => {
    const clock = new SimulatedClock();
    const { server } = await running({ clock, engine: memoryEngine({ clock }) });
    const { session } = (await ask(server.url, 'POST', '/v1/sessions', { ttlMs: 300 })).body;
    await ask(server.url, 'POST', '/v1/locks/x/acquire', { session, request: 'r', lockDelayMs: 60_000 });
    await clock.advance(2000);
    await until(async () => (await timeline(server.url, 'x')).lock.holders[0]?.lockDelay === true);
    await until(async () => (await timeline(server.url, 'x')).lost.length === 1);
    const { lock, troubles, events } = await timeline(server.url, 'x');
    expect(lock.holders[0]?.leftMs).toBeGreaterThan(0);
    expect(troubles).toMatchObject([{ kind: 'lost', by: null }]);
    expect(events.map(({ kind }) => kind)).toEqual(['expired', 'granted']);
  });
});

describe('incidentsOf', () => {
  const seen = (leftMs: number, more = {}) => ({
    ...{ token: 7n, slot: 0, mode: 'exclusive' as const, owner: {}, sinceMs: 0, lockDelay: false },
    ...{ ttlMs: 6000, leftMs, ...more },
  });
  const lock = { holders: [], waiting: 0, waitingSinceMs: null };

  it('reports a late renewal only if it was already late when the store was read', () => {
    expect(incidentsOf({ ...lock, holders: [seen(3000)] }, [], 0, 2000)).toEqual([]);
    expect(incidentsOf({ ...lock, holders: [seen(2999)] }, [], 0, 2000)).toMatchObject([
      { kind: 'late', token: 7n, leftMs: 999 },
    ]);
    expect(incidentsOf({ ...lock, holders: [seen(1, { lockDelay: true })] }, [], 0)).toEqual([]);
  });

  it('reports long queues and leases lost in the last 15 minutes, most severe first', () => {
    const minuteMs = 60_000;
    const nowMs = 100 * minuteMs;
    const lost = (atMs: number) => ({
      token: 6n,
      slot: 0,
      owner: {},
      sinceMs: 0,
      atMs,
      by: null,
      reason: null,
      refusedAtMs: null,
    });
    const queue = { ...lock, holders: [seen(10)], waiting: 2, waitingSinceMs: nowMs - minuteMs };
    const losses = [lost(nowMs - 15 * minuteMs), lost(nowMs - 14 * minuteMs)];
    const kinds = (grants) => incidentsOf(queue, grants, nowMs).map(({ kind }) => kind);
    expect(kinds([lost(nowMs - minuteMs)])).toEqual(['late', 'lost', 'queue']);
    expect(kinds(losses)).toEqual(['late', 'queue', 'lost']);
    expect(incidentsOf({ ...lock, waiting: 99, waitingSinceMs: nowMs - 59_999 }, [], nowMs)).toEqual([]);
    expect(incidentsOf({ ...lock, waiting: 100 }, [], nowMs)).toMatchObject([
      { kind: 'queue', waiting: 100 },
    ]);
  });
});

describe('the history of lost grants', () => {
  it('is bounded, however many holders are lost', async () => {
    const time = new SimulatedTime();
    const [clock, store] = [time.clock(), new MemoryStore()];
    const engine = memoryEngine({ store, clock });
    const node = new LockNode(engine, { clock });
    const session = await node.ask({ method: 'openSession', ttlMs: 1000 });
    const options = { wait: false, owner: {}, lockDelayMs: 0, barging: false };
    for (let i = 0; i < MAX_LOST_GRANTS + 50; i += 1) {
      const locks = [{ name: `l${i}`, mode: 'exclusive', permits: null }] as const;
      await node.ask({ method: 'acquire', session, request: `r${i}`, locks, ...options });
    }
    await time.advance(2000);
    expect(store.list('lost/', 5000)).toHaveLength(MAX_LOST_GRANTS);
    expect(store.list('lock/', 5000)).toEqual([]);
    await node.close();
    await engine.close();
  });
});

describe('the activity of a server', () => {
  it('has one value for each completed 5 s interval since the server started', () => {
    const startMs = 1_000_000;
    const bounds = [0.1, 1];
    let [grants, waits] = [0, [0, 0, 0]];
    const activity = new Activity(() => ({ grants, waits }), bounds, startMs);
    const grant = (atMs: number, seconds: number) => {
      activity.beforeGrant(atMs, seconds * 1000);
      grants += 1;
      waits = waits.map((count, i) =>
        i === bounds.findIndex((bound) => seconds <= bound) ? count + 1 : count,
      );
    };
    grant(startMs + 1000, 0.05);
    grant(startMs + 6000, 0.5);
    grant(startMs + 7000, 0.5);
    activity.storeFailed(startMs + 16_000);
    const { grants: granted, waitP99Ms, storeErrors, everyMs } = activity.view(startMs + 21_000, 0);
    expect(everyMs).toBe(5000);
    expect(granted.slice(-5)).toEqual([null, 1, 2, 0, 0]);
    expect(storeErrors.slice(-5)).toEqual([null, 0, 0, 0, 1]);
    expect(waitP99Ms.slice(-5).map((each) => each && Math.round(each))).toEqual([null, 50, 500, null, null]);
    // The view covers the last 15 minutes, and all events are older now.
    const later = activity.view(startMs + 16 * 60_000, 0);
    expect([new Set(later.grants), later.grants.length]).toEqual([new Set([0]), 180]);
    expect(quantileMs([0.1, 1], [0, 0, 3], 0.99)).toBe(1000);
  });
});
