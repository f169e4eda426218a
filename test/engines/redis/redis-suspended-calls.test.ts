/* What each way of asking for a lock does while Redis is suspended. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { connect } from '../../../src/index.ts';
import { serve } from '../../../src/server/index.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { LONG, SUSPENDED, startRedis } from './losing-redis.ts';

const run = promisify(execFile);
const TICK = new Date('2026-01-31');
const CAUSE = 'may have forgotten locks that are still held';

/** Each entrance resolves once it has had its lock, and writes what it logs into `said`. */
type Entrance = (name: string, waitMs: number, said: string[]) => Promise<unknown>;

async function startEntrances() {
  const redis = await startRedis();
  const db = `redis://127.0.0.1:${redis.port}`;
  const serverLog = [];
  const engine = redisEngine({ client: redis.client() });
  const server = await serve({ engine, port: 0, graceMs: 0, log: (entry) => serverLog.push(entry) });
  onTestFinished(() => server.close().then(() => engine.close()));

  const client =
    (where: string, call): Entrance =>
    async (name, waitMs, said) => {
      await using pawl = await connect(where, { log: ({ message }) => said.push(message) });
      await call(pawl, name, waitMs);
    };
  const withLock = (pawl, name, waitMs) => pawl.withLock(name, { waitMs }, () => {});
  const oncePer = (pawl, name, waitMs) => pawl.oncePer(name, TICK, () => {}, { waitMs });
  const command =
    (...flags: string[]): Entrance =>
    async (name, waitMs, said) => {
      const args = ['run', name, '--db', db, '--wait', `${waitMs}ms`, ...flags, '--', 'true'];
      said.push((await run(process.execPath, ['--conditions=pawl-source', 'bin/pawl.js', ...args])).stderr);
    };
  const overHttp =
    (call): Entrance =>
    async (name, waitMs, said) => {
      await call(name, waitMs);
      said.push(
        ...serverLog.flatMap(({ event, problem }) => (event === 'storeUnavailable' ? [problem] : [])),
      );
    };
  const post = async (path: string, body: object) => {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(server.url + path, { method: 'POST', headers, body: JSON.stringify(body) });
    const json = await response.json();
    if (!response.ok) throw json;
    return json;
  };
  const python = (options: string) => (name, waitMs) => {
    const program = `import pawl\nwith pawl.Client("${server.url}").acquire("${name}", wait=${waitMs / 1000}${options}): pass`;
    return run('python3', ['-B', '-c', program], { cwd: 'clients/python' });
  };
  const hasPython = await run('python3', ['--version']).catch(() => false);
  const entrances: Record<string, Entrance> = {
    withLock: client(db, withLock),
    oncePer: client(db, oncePer),
    'withLock at a server': client(server.url, withLock),
    'oncePer at a server': client(server.url, oncePer),
    'pawl run': command(),
    'pawl run with a tick': command('--tick-every', '1d', '--on-failure', 'skip'),
    HTTP: overHttp((name, waitMs) => post(`/v1/locks/${name}/acquire`, { ttlMs: 10_000, waitMs })),
    'HTTP with a request ID': overHttp((name, waitMs) =>
      post(`/v1/locks/${name}/acquire`, { ttlMs: 10_000, waitMs, request: crypto.randomUUID() }),
    ),
    ...(hasPython && { Python: overHttp(python('')), 'a job in Python': overHttp(python(', every=3600')) }),
  };
  /** @returns for each entrance, its error or when it has ended, and what it has logged */
  async function callAll(waitMs: number) {
    const calls = Object.entries(entrances).map(async ([entrance, call], i) => {
      const said = [];
      const error = await call(`lock-${i}`, waitMs, said).catch((thrown) => thrown);
      return { entrance, error, endMs: Date.now(), said };
    });
    return Promise.all(calls);
  }
  async function suspend(ttlMs: number) {
    await (await redis.connect()).withLock('first', { ttlMs }, () => {});
    await redis.promote();
  }
  return { suspend, callAll };
}

it.skipIf(!haveRedis())(
  'S2: every call whose wait outlasts a suspension gets its lock afterwards, and logs why it waits',
  async () => {
    const { suspend, callAll } = await startEntrances();
    const fromMs = Date.now();
    await suspend(12_000);
    for (const { entrance, error, endMs, said } of await callAll(60_000)) {
      expect(error, entrance).toBeUndefined();
      expect(endMs - fromMs, entrance).toBeGreaterThanOrEqual(12_000);
      expect(
        said.filter((text) => text.includes(CAUSE)),
        entrance,
      ).toHaveLength(1);
    }
  },
  90_000,
);

it.skipIf(!haveRedis())(
  'L5: every call whose wait is too short for a suspension fails without waiting, and names the cause',
  async () => {
    const { suspend, callAll } = await startEntrances();
    await suspend(45_000);
    const fromMs = Date.now();
    for (const { entrance, error, endMs } of await callAll(20_000)) {
      expect(error?.message, entrance).toContain(CAUSE);
      expect(endMs - fromMs, entrance).toBeLessThan(20_000);
      if (error.stderr === undefined) expect(error.suspendedMs, entrance).toBeGreaterThan(20_000);
    }
  },
  90_000,
);

it.skipIf(!haveRedis())(
  'J2: a job without a wait sits out a short suspension, but not a long one',
  async () => {
    const redis = await startRedis();
    const pawl = await redis.connect();
    await pawl.withLock('first', { ttlMs: 6000 }, () => {});
    await redis.promote();
    await expect(pawl.withLock('lock', () => {})).rejects.toMatchObject(SUSPENDED);
    await expect(pawl.oncePer('short', TICK, () => 1, { waitMs: 0 })).resolves.toMatchObject({ ran: true });

    await pawl.withLock('first', LONG, () => {});
    await redis.promote();
    await expect(pawl.oncePer('long', TICK, () => 1, { waitMs: 0 })).rejects.toMatchObject(SUSPENDED);
  },
);
