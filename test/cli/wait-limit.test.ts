import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { withinWait } from '../../src/cli/run/wait-limit.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { Gateway } from '../engines/gateway.ts';
import { client, running } from '../server/setup.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { Bench } from './cli.ts';

const bench = new Bench();

/** Accepts connections, and never answers. */
async function silent() {
  const server = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return { server, host: `127.0.0.1:${(server.address() as AddressInfo).port}` };
}

it.each([
  ['--server', 'http://', []],
  ['--db', 'postgres://app:secret@', []],
  ['--db', 'postgres://app:secret@', ['--tick-every', '1h', '--on-failure', 'skip']],
])('L5: --wait limits the time to connect to an unresponsive %s %s… %j', async (option, scheme, flags) => {
  const { host } = await silent();
  const args = ['run', 'x', '--wait', '100ms', ...flags, option, scheme + host, '--', 'true'];
  const { code, stderr } = await bench.start(args, { PAWL_DB: undefined }).ended;
  expect(code).toBe(69);
  expect(stderr).toContain(`${host} did not respond in time`);
  expect(stderr).not.toContain('secret');
});

describe.skipIf(!havePostgres())(
  'with a Postgres that takes longer than a short --wait to connect to',
  () => {
    const database = new PostgresDatabase();
    beforeAll(async () => {
      await database.create();
      await (await connect(database.url)).close();
    });

    it.each([
      ['a lock', false],
      ['a job', true],
    ])('the wait for %s only begins once it has connected', async (_, isPatient) => {
      const url = new URL(database.url);
      // Five round trips then take longer than the wait and its second of overtime.
      const gateway = await new Gateway(Number(url.port), 125).start();
      onTestFinished(() => gateway.stop());
      url.port = `${gateway.port}`;
      const wait = { signal: new AbortController().signal, waitMs: 200, isPatient };
      const askedAfter = await withinWait({ db: url.href }, wait, async (_, { waitMs }) => ({
        waitMs,
        sent: gateway.messages,
      }));
      expect(askedAfter).toEqual({ waitMs: 200, sent: expect.toSatisfy((count: number) => count >= 5) });
    });
  },
);

it('L5: a signal ends the wait for a connection', async () => {
  const { server, host } = await silent();
  let connections = 0;
  const run = bench.start(['run', 'x', '--server', `http://${host}`, '--', 'true'], { PAWL_DB: undefined });
  server.on('connection', () => {
    connections += 1;
    run.child.kill('SIGTERM');
  });
  expect((await run.ended).code).toBe(143);
  // A client that went on would have given up its handshake, and connected again.
  expect(connections).toBe(1);
});

it('L5: reports an acquire timeout even if closing the session then hangs', async () => {
  const engine = memoryEngine();
  onTestFinished(() => engine.close());
  const { url } = (await running({ engine })).server;
  await (await client(url)).acquire('x');
  const ending = vi.spyOn(engine, 'endSession').mockReturnValue(new Promise(() => {}));
  const run = bench.start(['run', 'x', '--wait', '4s', '--server', url, '--', 'true'], {
    PAWL_DB: undefined,
  });
  expect(await run.ended).toMatchObject({ code: 75, stderr: expect.stringContaining('within 4000 ms') });
  ending.mockRestore();
});

it('L5: reports an acquire timeout even if the process is paused when --wait runs out', async () => {
  const { url } = (await running()).server;
  await (await client(url)).acquire('x', { ttlMs: 60_000 });
  const run = bench.start(['run', 'x', '--ttl', '1m', '--wait', '4s', '--server', url, '--', 'true'], {
    PAWL_DB: undefined,
  });
  await expect.poll(() => run.stderr).toContain('Waiting for lock');
  run.child.kill('SIGSTOP');
  await sleep(5000);
  run.child.kill('SIGCONT');
  expect((await run.ended).code).toBe(75);
});

it("--wait doesn't limit how long the command runs", async () => {
  expect((await bench.run('run', 'x', '--ttl', '1m', '--wait', '4s', '--', 'sleep', '5')).code).toBe(0);
});
