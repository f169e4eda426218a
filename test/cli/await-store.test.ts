import { once } from 'node:events';
import { connect as connectTcp, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { havePostgres, PostgresServer } from '../engines/postgres-server.ts';
import { ask, until } from '../server/setup.ts';
import { Bench } from './cli.ts';

const bench = new Bench();

it.runIf(havePostgres())('pawl serve waits for a store that is down at its start', async () => {
  const postgres = new PostgresServer();
  await postgres.start();
  onTestFinished(() => postgres.stop());
  let isUp = false;
  const gate = createServer((socket) => {
    socket.on('error', () => {});
    if (!isUp) return void socket.destroy();
    socket.pipe(connectTcp(postgres.port, '127.0.0.1').on('error', () => {})).pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(gate, 'listening');
  onTestFinished(() => void gate.close());
  const address = `postgres://postgres@127.0.0.1:${gate.address().port}/postgres`;

  const server = bench.start(['serve', '--port', '0', '--db', address]);
  await until(() => server.child.exitCode !== null || server.stderr.split('storeUnavailable').length > 2);
  isUp = true;
  expect((await ask(await server.url(), 'POST', '/v1/locks/x/acquire', { ttlMs: 60_000 })).status).toBe(200);
});
