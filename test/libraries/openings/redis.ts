import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'pawl';
import { MAX_SILENCE_MS } from '../../../src/engines/last-response.ts';
import { OpeningRelay } from '../../support/opening-relay.ts';
import { eventually } from '../eventually.ts';
import { heldByRival, useLocks } from './locks.ts';
import { REDIS_CLIENTS } from './redis-clients.ts';
import { closeLater, repeat, sweep } from './sweep.ts';

/* Pawl copies the application's Redis client for its subscriber, and to replace a connection that has gone silent. */

async function silence(relay) {
  relay.silence();
  await sleep(MAX_SILENCE_MS + 100);
}

async function sceneOf({ open, topology = 'single' }, isReconnecting, server, cleanup) {
  const held = await heldByRival(server.url);
  const relay = cleanup.use(new OpeningRelay('redis'));
  const [port, entryPort] = [await relay.portTo(server), await relay.portTo(server.entry ?? server)];
  const { db, close } = await eventually(() =>
    open({
      topology,
      port,
      entryPort,
      nodePort: server.port,
      database: server.database,
    }),
  );
  closeLater(cleanup, close);
  const pawl = await connect(db, { log() {} });
  closeLater(cleanup, () => pawl.close());
  const read = async () => assert.equal((await pawl.inspect(held)).holders.length, 1);
  await repeat(read);
  if (isReconnecting) {
    await silence(relay);
    await repeat(read);
  }
  const provoke = () => (isReconnecting ? relay.cut() : silence(relay));
  return { relay, provoke, call: () => useLocks(pawl, held), faultMs: 1500 };
}

export const SUBJECTS = REDIS_CLIENTS.flatMap((client) =>
  [false, true].map((isReconnecting) => ({
    title: `locks through ${client.title}, when Pawl's replacement ${isReconnecting ? 'reconnects' : 'opens'}`,
    server: client.topology ?? 'redis',
    isInBun: client.isInBun,
    // Creating a client of node-redis blocks the event loop, so more rows at once make each other's connections time out.
    concurrency: client.topology === 'sentinel' ? 4 : 6,
    rows: (server) => sweep((cleanup) => sceneOf(client, isReconnecting, server, cleanup)),
  })),
);
