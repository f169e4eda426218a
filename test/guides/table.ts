/** The samples of the guides, and what each page promises under each fault. row.ts explains the fields. */
import { Redis } from 'ioredis';
import { expect } from 'vitest';
import { assemble } from '../samples/assemble.ts';
import type { Row } from './row.ts';
import { blocksOf, type Scene } from './scene.ts';

const callsOf = ({ outside }: Scene) => outside.calls.map(({ what }) => what);
const callers = ({ outside }: Scene) => new Set(outside.calls.map(({ by }) => by)).size;
const firstPrints = (text: RegExp) => (scene: Scene) =>
  scene.until(`the first instance prints ${text}`, () => text.test(scene.first.process.output));
const secondCalls = (scene: Scene) => {
  const { outside, second } = scene;
  const before = outside.calls.length;
  return scene.until('the second instance calls', () =>
    outside.calls.slice(before).some(({ by }) => by === second.name),
  );
};
/** Keeps an outage going until the second instance has met it. On a busy machine, a command may only start after `OUTAGE_MS`. */
const secondFails = (scene: Scene) =>
  scene.until('the second instance has failed', () => scene.second.story !== '');
const SEPARATE_LOCKS = { DATABASE_URL: 'LOCKS_URL' };
const LIMITS = { 'waitMs: 30_000': 'waitMs: 5000', 'maxHoldMs: 60_000': 'maxHoldMs: 10_000' };

const entity: Row = {
  name: 'entity',
  page: 'docs/tasks/entity.md',
  kind: 'server',
  sql: 'CREATE TABLE invoice (id int, total int); INSERT INTO invoice VALUES (42, 0)',
  frame: `
    const { pawl, pool, serve } = openClients();
    const pricing = { quote: (id, options) => outside(id, options?.signal).then(() => 1) };
    // sample: async function addUsage
    serve(async () => {
      // sample: attempt === 5
    });`,
  replace: { 'if (attempt === 5': 'console.log(error.code); $&' },
  // The second holder's maxHoldMs must not run out just as the outage ends, after 20 seconds. A cut-off during its commit would
  // fail a call that has written, and the test's next request would write again.
  shorten: { ...LIMITS, 'maxHoldMs: 60_000': 'maxHoldMs: 15_000' },
  data: (scene) => scene.query('SELECT total FROM invoice'),
  cells: {
    killed: { says: 'the next caller gets the lock', first: 'no response', second: 'ok', data: [1] },
    paused: {
      says: 'the late write is rejected, and the retry succeeds',
      first: 'ok',
      second: 'ok',
      data: [2],
      check: firstPrints(/PAWL_STALE_TOKEN/),
    },
    restart: [
      { says: 'the errors of the write are retryable', first: 'ok', second: 'ok', data: [2] },
      { says: 'a slow call is not lost either', isSlow: true, first: 'ok', second: 'ok', data: [2] },
    ],
    dataRestart: { says: 'both calls succeed on a retry', first: 'ok', second: 'ok', data: [2] },
    fails: {
      says: 'the caller gets the error, and nothing is written',
      first: 'service failed',
      second: 'service failed, ok',
      data: [1],
    },
    hangs: {
      says: 'the lock passes on after maxHoldMs, and the call is not retried',
      first: 'PAWL_LEASE_LOST',
      second: 'ok',
      data: [1],
      meanwhile: secondCalls,
    },
    sigterm: { says: 'the callback finishes', first: 'ok', second: 'ok', data: [2] },
  },
};

const EVERY_3_SECONDS = { '0 3 * * *': '*/3 * * * * *' };
const interruptedTick = ({ outside, first }: Scene) =>
  outside.calls.findLast(({ by }) => by === first.name).what;

const report: Row = {
  name: 'nightly report',
  page: 'docs/reference/schedulers.md',
  kind: 'loop',
  frame: `
    const { pawl } = openClients();
    process.on('closed', () => task.destroy());
    const sendReport = (date) => outside(date.toISOString());
    // sample: cron.schedule(`,
  replace: { ...EVERY_3_SECONDS, 'sendReport, {': '() => sendReport(date), {' },
  shorten: { 'maxHoldMs: 3_600_000': 'maxHoldMs: 10_000' },
  // No tick runs twice, and none runs after a later one.
  always: (scene) => expect(callsOf(scene)).toEqual([...new Set(callsOf(scene))].sort()),
  cells: {
    killed: { says: 'nobody repeats the tick, and the next one runs' },
    paused: { says: 'the next tick runs on the other instance' },
    restart: {
      says: 'the calls keep trying',
      async check(scene) {
        await Promise.race([scene.first.succeeds(), scene.second.succeeds()]);
        expect(scene.first.process.output + scene.second.process.output).not.toContain('UNAVAILABLE');
      },
    },
    fails: { says: 'nobody repeats a failed tick', check: firstPrints(/service failed/) },
    hangs: { says: 'maxHoldMs ends the run', check: firstPrints(/maxHoldMs/) },
    sigterm: {
      says: 'the run finishes',
      check: (scene) => expect(scene.first.process.output).toContain(`${interruptedTick(scene)} sent`),
    },
  },
};

/** A tick is only repeated if the lease of its run expires before the next one is due. */
const OUTLASTS_TTL = { "'0 * * * *'": '25_000' };
const payouts: Row = {
  name: 'payouts',
  page: 'docs/tasks/jobs.md',
  kind: 'loop',
  frame: `
    const { pawl } = openClients();
    const paySellers = (_lease, tick) => outside(tick.toISOString());
    // sample: paySellers`,
  replace: { "'0 * * * *'": "'*/3 * * * * *'" },
  shorten: { 'maxHoldMs: 600_000': 'maxHoldMs: 10_000' },
  // No tick runs after a later one.
  always: (scene) => expect(callsOf(scene)).toEqual(callsOf(scene).sort()),
  cells: {
    killed: { says: 'the other instance repeats the tick', replace: OUTLASTS_TTL, check: repeatsTick },
    paused: { says: 'the other instance repeats the tick', replace: OUTLASTS_TTL, check: repeatsTick },
    restart: { says: 'the schedule continues' },
    fails: { says: 'the error is logged', check: firstPrints(/will be tried again. service failed/) },
    hangs: { says: 'maxHoldMs ends the run', check: firstPrints(/maxHoldMs/) },
    sigterm: {
      says: 'the run finishes, and nobody repeats it',
      check: (scene) => expect(callsOf(scene)).toEqual([...new Set(callsOf(scene))]),
    },
  },
};

const interest: Row = {
  name: 'interest',
  page: 'docs/tasks/jobs.md',
  kind: 'loop',
  sql: 'CREATE TABLE account (id int, balance int); INSERT INTO account VALUES (1, 0)',
  frame: `
    const { pawl, pool } = openClients();
    // sample: pay-interest`,
  replace: {
    '86_400_000': '3000',
    '30 * DAY': '3_600_000',
    // The sample only uses the database, so the test adds a call in the middle of its transaction.
    "await tx.query('UPDATE": 'await outside(tick.getTime()); $&',
  },
  shorten: { 'maxHoldMs: 60_000': 'maxHoldMs: 8000' },
  // Every tick from the first to the last is paid, and only once.
  async always(scene) {
    const ticks = (await scene.query('SELECT tick FROM interest_paid ORDER BY tick')).map(Number);
    expect(ticks).toEqual([...new Set(callsOf(scene))].map(Number));
    expect(ticks).toEqual(ticks.map((_, i) => ticks[0] + i * 3000));
    expect(await scene.query('SELECT balance FROM account')).toEqual([ticks.length]);
  },
  cells: {
    killed: { says: 'the other instance repeats the tick', check: repeatsTick },
    paused: { says: 'the other instance repeats the tick', check: repeatsTick },
    restart: { says: 'each tick is paid once' },
    dataRestart: { says: 'the interrupted tick is repeated' },
    fails: { says: 'the missed ticks are paid in order', check: firstPrints(/service failed/) },
    hangs: { says: 'maxHoldMs ends the run, and the tick is repeated', check: firstPrints(/maxHoldMs/) },
    sigterm: { says: 'each tick is paid once' },
  },
};

function repeatsTick({ outside }: Scene) {
  const ticks = Map.groupBy(outside.calls, ({ what }) => what);
  expect([...ticks.values()].map((calls) => new Set(calls.map(({ by }) => by)).size)).toContain(2);
}

const digests: Row = {
  name: 'digests',
  page: 'docs/tasks/tenants.md',
  kind: 'loop',
  sql: 'CREATE SEQUENCE tenant_id',
  // A tenant is only due once a day, so new ones keep the job busy.
  frame: `
    const { pawl, pool } = openClients();
    const addTenant = "INSERT INTO tenant VALUES (nextval('tenant_id'), localtime - interval '1 hour', current_setting('TimeZone'), now())";
    setInterval(() => pool.query(addTenant).catch(() => {}), 2000).unref();
    const sendDigest = (id, { signal }) => outside(id, signal);
    // sample: function sweepDigests`,
  replace: { "'* * * * *'": "'*/3 * * * * *'" },
  // No tenant gets two digests.
  always(scene) {
    const ids = callsOf(scene);
    expect(ids).toEqual([...new Set(ids)]);
  },
  cells: {
    killed: { says: 'the other instance continues, and repeats no digest' },
    paused: { says: 'the other instance continues, and repeats no digest' },
    restart: { says: 'the sweep continues, and repeats no digest' },
    dataRestart: { says: 'the sweep continues, and repeats no digest' },
    fails: { says: 'each failure is logged', check: firstPrints(/tenant \d+ failed.*service failed/) },
    hangs: { says: 'each timeout is logged', check: firstPrints(/tenant \d+ failed.*TimeoutError/) },
    sigterm: {
      says: 'the digest in progress is sent',
      check: ({ outside }) => expect(outside.calls[0].state).toBe('succeeded'),
    },
  },
};

const payment: Row = {
  name: 'once',
  page: 'docs/tasks/once.md',
  kind: 'server',
  frame: `
    const { serve } = openClients();
    // sample: const store = onceStore
    process.on('closed', () => store.close());
    const payments = {
      charge: (_order, { idempotencyKey, timeoutMs }) => outside(idempotencyKey, AbortSignal.timeout(timeoutMs)),
    };
    // sample: function chargeOrder
    serve(() => chargeOrder({ id: 7 }));`,
  shorten: { 'timeoutMs: 20_000': 'timeoutMs: 6000', 'waitMs: 3000': 'runMs: 18_000' },
  data: (scene) => callsOf(scene).length,
  always: (scene) => expect(new Set(callsOf(scene))).toEqual(new Set(['charge-order-7'])),
  cells: {
    killed: {
      says: 'the charge is repeated with the same key after runMs',
      first: 'no response',
      second: 'PAWL_ONCE_RUNNING, ok',
      data: 2,
    },
    paused: {
      says: 'other calls throw until the result is stored',
      pauseMs: 12_000,
      first: 'ok',
      second: 'PAWL_ONCE_RUNNING, ok',
      data: 1,
    },
    restart: { says: 'the result is stored when the database is back', first: 'ok', second: /ok$/, data: 1 },
    fails: {
      says: 'the next call repeats the charge',
      first: 'service failed',
      second: /^(PAWL_ONCE_RUNNING, )?service failed, ok$/,
    },
    hangs: {
      says: 'the next call repeats a charge that timed out',
      first: /timeout$/,
      second: /^PAWL_ONCE_RUNNING, [^,]*timeout, ok$/,
    },
    sigterm: { says: 'the result is stored', first: 'ok', second: /^(PAWL_ONCE_RUNNING, )?ok$/, data: 1 },
  },
};

const cache: Row = {
  name: 'cache',
  page: 'docs/tasks/single-flight.md',
  kind: 'server',
  frame: `
    const { pawl, pool, serve } = openClients();
    const total = process.env.NAME === 'a' ? 1 : 2;
    const warehouse = { sumOrders: (day, { signal }) => outside(day, signal).then(() => total) };
    // sample: function dailyTotal
    serve(() => dailyTotal('monday'));`,
  shorten: LIMITS,
  data: (scene) => scene.query('SELECT total FROM report'),
  cells: {
    killed: { says: 'the other instance computes', first: 'no response', second: '2', data: [2] },
    paused: { says: 'both callers get the newer value', first: '2', second: '2', data: [2] },
    restart: {
      says: 'calls fail until the database is back',
      first: 'PAWL_TRANSACTION_ENDED',
      second: /, 2$/,
      data: [2],
    },
    dataRestart: {
      says: 'calls fail until the database is back',
      first: 'PAWL_TRANSACTION_ENDED',
      second: /, 2$/,
      data: [2],
    },
    fails: {
      says: 'the callers get the error, and the next instance tries',
      first: 'service failed',
      second: 'service failed, 2',
      data: [2],
    },
    hangs: {
      says: 'the other instance computes after maxHoldMs',
      first: 'PAWL_LEASE_LOST',
      second: /^PAWL_ACQUIRE_TIMEOUT, .*2$/,
      data: [2],
    },
    sigterm: { says: 'the value is stored', first: '1', second: '1', data: [1] },
  },
};

const token: Row = {
  name: 'token refresh',
  page: 'docs/tasks/token-refresh.md',
  kind: 'server',
  sql: `INSERT INTO credential VALUES ('ada', 'r1', 'expired', '-infinity')`,
  frame: `
    const { pawl, pool, serve } = openClients();
    const store = (await import('pawl/fences/once')).onceStore(process.env.DATABASE_URL);
    // sample: const tokenPool
    process.on('closed', () => Promise.all([store.close(), tokenPool.end()]));
    const fresh = { accessToken: 'fresh', refreshToken: 'r2', expiresAt: 'infinity' };
    const provider = { refresh: (token, { signal }) => outside(token, signal).then(() => fresh) };
    // sample: function accessToken
    serve(() => accessToken('ada'));`,
  shorten: { 'waitMs: 30_000': 'waitMs: 9000', 'timeout(20_000)': 'timeout(6000)' },
  data: callsOf,
  cells: {
    killed: {
      says: 'nobody uses the token again, and the user has to sign in',
      first: 'no response',
      second: 'PAWL_ONCE_RUNNING, PAWL_ONCE_UNFINISHED, fresh',
      data: ['r1', 'new'],
      async meanwhile(scene) {
        await scene.until('the run counts as crashed', () => scene.second.story.includes('UNFINISHED'));
        await scene.query(`UPDATE credential SET refresh_token = 'new'`);
      },
    },
    paused: {
      says: 'the other callers wait for the result',
      pauseMs: 12_000,
      first: 'fresh',
      second: 'fresh',
      data: ['r1'],
    },
    restart: { says: 'the new tokens are saved', first: 'fresh', second: /fresh$/, data: ['r1'] },
    dataRestart: { says: 'the new tokens are saved', first: 'fresh', second: /fresh$/, data: ['r1'] },
    fails: { says: 'a later call tries again', first: 'service failed', second: 'service failed, fresh' },
    hangs: { says: 'a later call tries again', first: /timeout$/, second: /timeout, fresh$/ },
    sigterm: { says: 'the new tokens are saved', first: 'fresh', second: 'fresh', data: ['r1'] },
  },
};

const leader: Row = {
  name: 'leader',
  page: 'docs/tasks/leader.md',
  kind: 'loop',
  sql: 'CREATE TABLE published (id serial, token bigint)',
  frame: `
    const pool = openPool();
    pool.options.allowExitOnIdle = true;
    async function publishNextBatch(lease) {
      await outside(lease.token);
      await lease.transaction(pool, (tx) => tx.query('INSERT INTO published (token) VALUES ($1)', [lease.token]));
    }
    // sample: pawl.lead`,
  // No leader has written after its successor.
  async always(scene) {
    const tokens = (order) => scene.query(`SELECT token FROM published ORDER BY ${order}`);
    expect(await tokens('id')).toEqual(await tokens('token'));
  },
  cells: {
    killed: { says: 'the other instance takes over' },
    paused: { says: 'the other instance takes over, and the first is a candidate again' },
    restart: { says: 'both instances remain candidates' },
    dataRestart: { says: 'both instances remain candidates', replace: SEPARATE_LOCKS },
    fails: {
      says: 'both instances try, and remain candidates',
      check: (scene) => expect(callers(scene)).toBe(2),
    },
    hangs: {
      says: 'with maxHoldMs, the lead moves on, and both remain candidates',
      replace: { 'count > 0 };\n}': 'count > 0 };\n}, { maxHoldMs: 8000 }' },
      meanwhile: secondCalls,
    },
    sigterm: {
      says: 'the step finishes, and the other instance takes over',
      async check(scene) {
        const tokens = await scene.query('SELECT token FROM published');
        const calls = scene.outside.calls.filter(({ by }) => by === scene.first.name);
        expect(tokens.filter((each) => each === calls[0].what)).toHaveLength(calls.length);
      },
    },
  },
};

const semaphore: Row = {
  name: 'semaphore',
  page: 'docs/tasks/semaphore.md',
  kind: 'server',
  frame: `
    const { pawl, serve } = openClients();
    // Each request needs both permits at the same time, so a permit that is never freed makes it fail.
    let both;
    const reports = { export: async (id, { signal }) => { await both.arrive(id); await outside(id, signal); } };
    // sample: function runExport
    serve(async () => {
      const { promise, resolve } = Promise.withResolvers();
      const arrived = new Set();
      both = { arrive: (id) => (arrived.add(id).size === 2 ? resolve() : promise) };
      const runs = [1, 2].map((id) => runExport(id).finally(resolve));
      await Promise.allSettled(runs);
      await Promise.all(runs);
    });`,
  shorten: LIMITS,
  cells: {
    killed: { says: 'the permits become free', first: 'no response', second: 'ok' },
    paused: { says: 'the permits become free', first: 'PAWL_LEASE_LOST', second: 'ok' },
    restart: {
      says: 'the running exports are aborted',
      isSlow: true,
      first: 'PAWL_LEASE_AT_RISK',
      second: /ok$/,
    },
    fails: { says: 'the caller gets the error', first: 'service failed', second: 'service failed, ok' },
    hangs: {
      says: 'waiters time out, and the permits pass on after maxHoldMs',
      first: 'PAWL_LEASE_LOST',
      second: /^PAWL_ACQUIRE_TIMEOUT, .*ok$/,
      meanwhile: secondCalls,
    },
    sigterm: { says: 'the exports finish', first: 'ok', second: 'ok' },
  },
};

const migrations: Row = {
  name: 'migrations',
  page: 'docs/tasks/migrations.md',
  kind: 'command',
  command: '. ./start.sh',
  sql: 'CREATE TABLE migration (id int)',
  files: {
    'start.sh': blocksOf('docs/tasks/migrations.md', 'bash')[0],
    // The real Prisma downloads its engine from another server. Like Prisma, this one takes an advisory lock.
    prisma: `#!/usr/bin/env node
      import { Client } from 'pg';
      import { outside } from '../guides/instance.ts';
      const exit = (code, message) => { console.log(message); process.exit(code); };
      process.on('uncaughtException', () => exit(1, 'failed'));
      const db = new Client(process.env.DATABASE_URL);
      await db.connect();
      await db.query('SET lock_timeout = 2000; SELECT pg_advisory_lock(1)').catch(() => exit(1, 'P1002'));
      if ((await db.query('SELECT FROM migration')).rowCount > 0) exit(0, 'up to date');
      await outside('migrate');
      await db.query('INSERT INTO migration VALUES (1)');
      exit(0, 'applied');`,
  },
  replace: { '--ttl 3m': '--ttl 20s', 'pawl run': 'exec $&' },
  shorten: { '--wait 10m': '--wait 5s' },
  always: async (scene) => expect(await scene.query('SELECT id FROM migration')).toEqual([1]),
  cells: {
    killed: { says: 'the next instance migrates', first: '(SIGKILL)', second: 'applied (0)' },
    paused: {
      says: "Prisma's own lock prevents a second run",
      pauseMs: 0,
      first: /was lost.*\(121\)$/,
      second: /^P1002 \(1\), [^,]* \(0\)$/,
      meanwhile: (scene) => scene.until('Prisma gives up', () => scene.second.story.includes('P1002')),
    },
    restart: { says: 'the next instance migrates', first: 'failed (1)', second: /applied \(0\)$/ },
    dataRestart: {
      says: 'the next instance migrates',
      replace: SEPARATE_LOCKS,
      first: 'failed (1)',
      second: /applied \(0\)$/,
    },
    fails: {
      says: 'the next instance tries',
      first: 'failed (1)',
      second: 'failed (1), applied (0)',
      meanwhile: secondFails,
    },
    hangs: {
      says: 'waiters exit with 75 until the operator runs pawl break',
      first: /\(121\)$/,
      second: /\(75\), (P1002 \(1\), )?applied \(0\)$/,
      async meanwhile(scene) {
        await scene.until('the wait runs out', () => scene.second.story.includes('(75)'));
        const [, token] = /"token": ?"(\d+)"/.exec(await scene.run('pawl inspect migrate --json'));
        await scene.run(`pawl break migrate --token ${token} --reason 'it hangs'`);
        await scene.until('the migration is stopped', () => scene.first.story !== '');
      },
    },
    sigterm: {
      says: 'the signal is forwarded, and the lock released',
      first: '(143)',
      second: 'applied (0)',
    },
  },
};

const conversations: Row = {
  name: 'conversations',
  page: 'docs/tasks/conversations.md',
  kind: 'server',
  database: 'redis',
  install: 'ai@7.1.25',
  frame: `import { MockLanguageModelV4 } from 'ai/test';
    const { pawl, redis, serve } = openClients();
    async function* parts(name, signal) {
      yield* [{ type: 'text-start', id: '1' }, { type: 'text-delta', id: '1', delta: name }];
      await new Promise((resolve) => setTimeout(resolve, 500));
      await outside(name, signal);
      yield* [{ type: 'text-delta', id: '1', delta: ' complete' }, { type: 'text-end', id: '1' }];
      yield { type: 'finish', finishReason: { unified: 'stop' }, usage: { inputTokens: {}, outputTokens: {} } };
    }
    // sample: export function send
    serve(async (name) => {
      const doStream = async ({ abortSignal }) => ({ stream: ReadableStream.from(parts(name, abortSignal)) });
      const events = await (await send('1', new MockLanguageModelV4({ doStream }), 'hello')).text();
      if (!events.includes('"finish"')) throw new Error('cut short');
    });`,
  shorten: { 'maxHoldMs: 120_000': 'maxHoldMs: 12_000' },
  async data({ url }) {
    const redis = new Redis(url);
    const saved = await redis.lrange('answers:1', 0, -1).finally(() => redis.disconnect());
    return saved.map((json) => JSON.parse(json).parts.at(-1)?.text).join(', ');
  },
  cells: {
    killed: {
      says: 'the next message gets the lock',
      first: 'no response',
      second: 'ok',
      data: 'b complete',
    },
    paused: {
      says: 'the old response is not saved',
      first: /^PAWL_(STALE_TOKEN|LEASE_LOST)$/,
      second: 'ok',
      data: 'b complete',
    },
    restart: {
      says: 'the responses stay in order',
      first: /^(ok|PAWL_\w+)$/,
      second: /ok$/,
      data: expect.stringMatching(/^(a complete, )?b complete$/),
    },
    dataRestart: {
      says: 'the responses stay in order',
      first: /^(ok|cut short|PAWL_\w+)$/,
      second: /ok$/,
      data: expect.stringMatching(/^(a( complete)?, )?b complete$/),
    },
    fails: {
      says: 'the partial response is saved, and the lock is released',
      first: 'service failed',
      second: 'service failed, ok',
      data: expect.stringMatching(/^a, (b, )+b complete$/),
    },
    hangs: {
      says: 'a new message interrupts the response, and maxHoldMs ends the new one',
      first: 'cut short',
      second: 'PAWL_LEASE_LOST, ok',
      data: 'a, b complete',
    },
    sigterm: {
      says: 'the partial response is saved',
      first: 'cut short',
      second: 'ok',
      data: 'a, b complete',
    },
  },
};

const shards: Row = {
  name: 'shards',
  page: 'docs/tasks/shards.md',
  kind: 'loop',
  sql: 'CREATE TABLE page (id serial, number int)',
  frame: `import { setTimeout as sleep } from 'node:timers/promises';
    const { pawl, pool } = openClients();
    const listAccountIds = async () => (await pool.query("SELECT 'ada' AS id")).rows.map(({ id }) => id);
    const loadCursor = async (tx) => (await tx.query('SELECT max(number) FROM page')).rows[0].max ?? 0;
    const savePage = (tx, _id, number) => tx.query('INSERT INTO page (number) VALUES ($1)', [number]);
    const feed = {
      async nextPage(_id, cursor, { signal, timeoutMs }) {
        const timeout = new AbortController();
        const timer = setTimeout(() => timeout.abort(new Error('The feed timed out.')), timeoutMs);
        await outside(cursor, AbortSignal.any([signal, timeout.signal])).finally(() => clearTimeout(timer));
        return sleep(500, cursor + 1);
      },
    };
    // sample: pawl.spread`,
  shorten: { '30_000': '8000' },
  // Every page is saved once, and in order.
  async always(scene) {
    const pages = await scene.query('SELECT number FROM page ORDER BY id');
    expect(pages).toEqual(pages.map((_, i) => i + 1));
  },
  cells: {
    killed: { says: 'the other instance takes over the shard' },
    paused: { says: 'the other instance takes over, and the late page is rejected' },
    restart: { says: 'the shard continues afterwards' },
    dataRestart: {
      says: 'the callback restarts on the same instance',
      check: restartsInPlace(/PAWL_TRANSACTION_ENDED/),
    },
    fails: { says: 'the callback restarts on the same instance', check: restartsInPlace(/service failed/) },
    hangs: {
      says: 'the callback restarts on the same instance',
      check: restartsInPlace(/The feed timed out/),
    },
    sigterm: {
      says: 'the shard moves without an error',
      check: (scene) => expect(scene.first.process.output).toBe('started\n'),
    },
  },
};

function restartsInPlace(error: RegExp) {
  return async (scene: Scene) => {
    expect(scene.first.process.output).toMatch(error);
    await scene.first.succeeds();
  };
}

const PAID = 'Order 1 is paid. (0)';
const tutorial: Row = {
  name: 'tutorial',
  page: 'docs/tutorial.md',
  kind: 'command',
  command: 'exec node checkout.mjs 1',
  sql: /CREATE TABLE orders[^`]*/.exec(blocksOf('docs/tutorial.md', 'js').join(''))[0],
  files: {
    'shop.mjs': assemble('// sample: export const store\n', 'docs/tutorial.md'),
    'checkout.mjs': assemble('// sample: async function checkout\n', 'docs/tutorial.md'),
    'payments.mjs': `import { outside } from '../guides/instance.ts';
      export const charge = (_cents, { idempotencyKey, signal }) =>
        outside(idempotencyKey, signal).then(() => ({ id: 'ch_1' }));`,
  },
  shorten: { ...LIMITS, 'timeout(20_000)': 'timeout(4000)' },
  async always(scene) {
    expect(new Set(callsOf(scene))).toEqual(new Set(['charge-order-1']));
    expect(await scene.query(`SELECT charge_id FROM orders WHERE status = 'paid'`)).toEqual(['ch_1']);
  },
  cells: {
    killed: {
      says: 'the charge is repeated after a minute',
      first: '(SIGKILL)',
      second: `Checkout failed: PAWL_ONCE_RUNNING (1), ${PAID}`,
    },
    paused: {
      says: 'the charge is repeated after a minute, and the frozen checkout fails',
      // The log's entry about the rejected write can be the last line.
      first: /\(1\)$/,
      second: `Checkout failed: PAWL_ONCE_RUNNING (1), ${PAID}`,
      check: firstPrints(/^Checkout failed/m),
    },
    restart: {
      says: 'the charge is recorded, and a failed checkout can be run again',
      first: /^(Checkout failed|Order 1 is paid)/,
      second: /^(Checkout failed[^,]*, )*Order 1 is (already )?paid/,
    },
    dataRestart: {
      says: 'the charge is recorded, and a failed checkout can be run again',
      replace: { 'createPawl(pool': 'createPawl(process.env.LOCKS_URL' },
      first: /^(Checkout failed|Order 1 is paid)/,
      second: /^(Checkout failed[^,]*, )*Order 1 is (already )?paid/,
    },
    fails: {
      says: 'the checkout fails, and can be run again',
      first: 'Checkout failed: Error: service failed (1)',
      second: `Checkout failed: Error: service failed (1), ${PAID}`,
      meanwhile: secondFails,
    },
    hangs: {
      says: 'the checkout times out, and can be run again',
      first: /^Checkout failed: .*timeout/,
      second: /^(Checkout failed[^,]*, )+Order 1 is paid/,
      meanwhile: secondFails,
    },
    sigterm: {
      says: 'the charge is repeated after a minute',
      first: '(SIGTERM)',
      second: `Checkout failed: PAWL_ONCE_RUNNING (1), ${PAID}`,
    },
  },
};

const service: Row = {
  name: 'service',
  page: 'docs/deploy/service.md',
  kind: 'server',
  path: '/wallets/1',
  sql: 'CREATE TABLE wallet (debits int); INSERT INTO wallet VALUES (0)',
  frame: `
    const pool = openPool();
    const sendReport = async () => {};
    const publishNextBatch = async () => {};
    async function debit(lease, id) {
      const { rows } = await lease.transaction(pool, (tx) => tx.query('SELECT debits FROM wallet'));
      await outside(id);
      await lease.transaction(pool, (tx) => tx.query('UPDATE wallet SET debits = $1', [rows[0].debits + 1]));
    }
    // sample: Fastify(`,
  replace: { 'process.env.HOST': "'127.0.0.1'" },
  shorten: { 'waitMs: 15_000': 'waitMs: 4000', 'maxHoldMs: 60_000': 'maxHoldMs: 12_000' },
  data: (scene) => scene.query('SELECT debits FROM wallet'),
  cells: {
    killed: {
      says: 'the other instance gets the lock',
      first: 'no response',
      second: /^(503, )?204$/,
      data: [1],
    },
    paused: { says: 'the stale write is rejected', first: '503', second: /^(503, )?204$/, data: [1] },
    restart: { says: 'the service responds with 503', first: '503', second: /^(503, )?204$/, data: [1] },
    dataRestart: {
      says: 'the service responds with 503',
      replace: SEPARATE_LOCKS,
      first: '503',
      second: /^(503, )?204$/,
      data: [1],
    },
    fails: { says: 'the service responds with 500', first: '500', second: '500, 204', data: [1] },
    hangs: {
      says: 'the request fails with 500, and waiters with 503',
      first: '500',
      second: /^503, (500, )?204$/,
      data: [1],
    },
    sigterm: { says: 'the request finishes', first: '204', second: '204', data: [2] },
  },
};

const redlock: Row = {
  name: 'redlock',
  page: 'docs/from-redlock.md',
  kind: 'server',
  database: 'redis',
  files: { document: '' },
  frame: `import { readFileSync, writeFileSync } from 'node:fs';
    const { pawl, serve } = openClients();
    const applyEdit = (text, edit) => text + edit;
    const storage = {
      load: async () => readFileSync('document', 'utf8'),
      save: (_id, text) => outside(text).then(() => writeFileSync('document', text)),
    };
    // sample: function editDocument
    serve((name) => editDocument('1', name));`,
  shorten: { 'maxHoldMs: 30_000': 'maxHoldMs: 12_000', 'waitMs: 10_000': 'waitMs: 4000' },
  data: (scene) => scene.run('cat document'),
  cells: {
    killed: {
      says: 'the others wait for ttlMs',
      first: 'no response',
      second: 'PAWL_ACQUIRE_TIMEOUT, ok',
      data: 'b',
    },
    paused: [
      {
        says: 'no edit is lost in 15 seconds',
        pauseMs: 15_000,
        first: 'ok',
        second: 'PAWL_ACQUIRE_TIMEOUT, ok',
        data: 'ab',
      },
      {
        says: 'a pause beyond ttlMs loses an edit, and withLock throws',
        first: 'PAWL_LEASE_LOST',
        second: 'PAWL_ACQUIRE_TIMEOUT, ok',
        data: 'a',
      },
    ],
    restart: { says: 'no edit is lost', first: 'ok', second: /ok$/, data: 'ab' },
    fails: {
      says: 'the caller gets the error',
      first: 'service failed',
      second: 'service failed, ok',
      data: 'b',
    },
    hangs: {
      says: 'maxHoldMs frees the lock',
      first: 'PAWL_LEASE_LOST',
      second: /^PAWL_ACQUIRE_TIMEOUT, .*ok$/,
      meanwhile: secondCalls,
    },
    sigterm: { says: 'the edit is saved', first: 'ok', second: 'ok', data: 'ab' },
  },
};

// The rows with the slowest cells come first, so that none of them runs alone at the end.
export const TABLE = [
  tutorial,
  payment,
  token,
  migrations,
  interest,
  redlock,
  leader,
  entity,
  report,
  payouts,
  cache,
  semaphore,
  digests,
  conversations,
  shards,
  service,
];
