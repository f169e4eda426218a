/** Callers of the HTTP API, whose retries can reach another server and overtake their earlier requests. */
import { TTL_MS } from '../checks.ts';
import type { HttpUser, Identity } from '../http-user.ts';
import { WITH_SERVERS } from '../setups.ts';
import type { World } from '../world.ts';
import { PREVIOUS_TICK_MS, TICK_MS } from './job.ts';
import type { Scenario, Scenarios } from './scenario.ts';

/** A times out behind H, and retries. B then queues behind it. */
function retry(identity: Identity): Scenario {
  return {
    setups: WITH_SERVERS,
    reaches: 'A gets PAWL_ACQUIRE_TIMEOUT',
    create(world) {
      world.httpUser('A', { startMs: 100 }, (a) => a.withLock('x', identity, { workMs: 1000, waitMs: 1000 }));
      world.user('H', { isReliable: true }, (h) => h.withLock('x', { workMs: 1500 }));
      world.user('B', { startMs: 1200, isReliable: true }, (b) => b.withLock('x', { workMs: 300 }));
    },
  };
}

/** @returns a function with which a user asks for the tick, and runs it for `workMs` */
function tickIn(world: World): (user: HttpUser, identity: Identity, workMs: number) => Promise<void> {
  const { checks } = world;
  let runs = 0;
  const onGrant = () => {
    runs += 1;
    if (runs > 1) checks.fail('J1: the tick runs twice');
  };
  return async (user, identity, workMs) => {
    await user.withLock('x', identity, { workMs, waitMs: 1000, tick: { atMs: TICK_MS }, onGrant });
    const grantWhenTold = checks.lastGrants.get(TICK_MS);
    world.atEnd(() => {
      const call = checks.lastGrants.get(TICK_MS)?.call;
      if (runs > 0 || call?.process !== user.process || user.lastError !== 'PAWL_TICK_DONE') return;
      // The response was about someone else's grant. An attempt that had hung up only got the tick after that.
      const hasSkipped = grantWhenTold?.isUndone && grantWhenTold.call !== call;
      if (hasSkipped && checks.excuses('an instance can skip a tick before it reopens')) return;
      if (identity === 'none' && checks.excuses('an HTTP acquire without IDs is new each time', call)) return;
      if (identity === 'uuid' && checks.excuses('an HTTP job without a session can lose its tick', call))
        return;
      checks.fail(`J2: ${user.name} uses up the tick without running it, and is told that it is done`);
    });
  };
}

/** A waits for a tick while H is still running the previous one, and B asks for the same tick later. */
function job(identity: Identity): Scenario {
  return {
    setups: WITH_SERVERS,
    reaches: 'B gets PAWL_TICK_DONE',
    create(world) {
      const runTick = tickIn(world);
      world.httpUser('A', { startMs: 100 }, (a) => runTick(a, identity, 500));
      world.httpUser('B', { startMs: 2500 }, (b) => runTick(b, 'none', 100));
      world.httpUser('H', {}, (h) =>
        h.withLock('x', 'none', { workMs: 1500, waitMs: 1000, tick: { atMs: PREVIOUS_TICK_MS } }),
      );
    },
  };
}

/** A gets the tick at S1, and B asks for it at S2. A's retry thus reaches a server that knows the job, but not A's session. */
const jobOnFreeLock: Scenario = {
  setups: ['two servers'],
  reaches: 'A gets PAWL_SESSION_ENDED',
  given: () => "pause A just before S1's first acquire response to A, for 20 seconds",
  create(world) {
    const runTick = tickIn(world);
    world.httpUser('A', {}, (a) => runTick(a, 'session', 500));
    world.httpUser('B', { startMs: 100, isReliable: true }, (b) => runTick(b, 'none', 100));
  },
};

/**
 * A renews its session twice without any request, and then takes a lock, for which B waits. Each keepalive lists A's requests,
 * and a server releases one that is missing from two lists in a row.
 */
const keepalive: Scenario = {
  setups: WITH_SERVERS,
  reaches: 'A has renewed its lease',
  create(world) {
    world.httpUser('A', {}, async (a) => {
      a.timeoutMs = 1000;
      const session = await a.openSession();
      if (session === undefined) return;
      const finished = new AbortController();
      let requests: string[] = [];
      const renew = async () => {
        const { status, sentAtMs } = await a.post(`sessions/${session.id}/keepalive`, { requests });
        if (status !== 200 || a.process.clock.sinceBootMs() >= session.untilMs) return;
        session.untilMs = sentAtMs + TTL_MS;
        if (requests.length > 0) a.note('has renewed its lease');
      };
      const keepRenewing = async () => {
        for (;;) {
          await a.sleep(TTL_MS / 4, finished.signal);
          if (finished.signal.aborted) return;
          await renew();
        }
      };
      const work = async () => {
        await a.sleep(8500);
        // A keepalive without a response may still arrive, and its list would lack the new request.
        if (!a.hasUnansweredRequest) {
          requests = ['r'];
          await a.withLock('x', 'session', { session, workMs: 3000 });
        }
        finished.abort();
      };
      await Promise.all([keepRenewing(), work()]);
    });
    world.user('B', { startMs: 10_000, isReliable: true }, (b) => b.withLock('x', { workMs: 300 }));
  },
};

export const HTTP: Scenarios = {
  'HTTP retry in a session': retry('session'),
  'HTTP retry by UUID': retry('uuid'),
  'HTTP retry without IDs': retry('none'),
  'HTTP job in a session': job('session'),
  'HTTP job by UUID': job('uuid'),
  'HTTP job on a free lock': jobOnFreeLock,
  'HTTP keepalive': keepalive,
};
