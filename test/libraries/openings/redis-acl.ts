import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { connect } from 'pawl';
import { RedisServer } from '../../../packages/lab/src/torture/servers/redis.ts';
import { documentedUser } from '../../engines/redis/documented-acl.ts';
import { OpeningRelay } from '../../support/opening-relay.ts';
import { HOST } from '../databases/database.ts';
import { heldByRival, useLocks } from './locks.ts';
import { PLAIN_CLIENTS, urlOf } from './redis-clients.ts';
import { closeLater, repeat } from './sweep.ts';

/* Recovery sends other commands than normal use, so these rows cause real outages for a user with only the manual's ACL. */

/** Long enough for Pawl to replace its connection. */
const OUTAGE_MS = 8000;

const OUTAGES = {
  async 'a restart'({ server, flags }) {
    await server.kill();
    await sleep(OUTAGE_MS);
    await server.start(true, flags);
  },
  'a stall': ({ admin }) => admin.client('PAUSE', OUTAGE_MS).then(() => sleep(OUTAGE_MS)),
  'a silent connection': async ({ relay }) => relay.silence(),
  async 'a failover'({ server, admin, start, target }) {
    const next = await start();
    await next.admin.replicaof(HOST, server.port);
    while (!(await next.admin.info('replication')).includes('master_link_status:up')) await sleep(100);
    await next.admin.replicaof('NO', 'ONE');
    target.port = next.server.port;
    await admin.replicaof(HOST, target.port);
  },
};

async function recover(open, database: number, outage): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const flags = ['--repl-diskless-sync-delay', '0', ...documentedUser(database)];
  async function start() {
    const server = cleanup.adopt(new RedisServer(), (each) => each.stop());
    await server.start(true, flags);
    const admin = new Redis(server.port, HOST).on('error', () => {});
    cleanup.defer(() => admin.disconnect());
    return { server, admin };
  }
  const { server, admin } = await start();
  const target = { port: server.port };
  const held = await heldByRival(urlOf({ ...target, database }));
  const relay = cleanup.use(new OpeningRelay('redis'));
  // A relay would accept connections while the server is down.
  const port = outage === OUTAGES['a restart'] ? server.port : await relay.portTo(target);
  const { db, close } = await open({ topology: 'single', port, database });
  closeLater(cleanup, close);
  const pawl = await connect(db, { log() {} });
  closeLater(cleanup, () => pawl.close());
  const lease = await pawl.acquire('leader', { ttlMs: 120_000 });

  let isOver = false;
  const call = () => useLocks(pawl, held);
  const ended = outage({ server, admin, flags, start, target, relay }).finally(() => {
    isOver = true;
  });
  await Promise.all([ended, repeat(call, () => isOver)]);
  await repeat(call);
  await repeat(async () => assert.equal((await pawl.inspect('leader')).holders[0]?.token, lease.token));
  assert.ok(lease.held);
}

export const SUBJECTS = PLAIN_CLIENTS.map(({ title, open, isInBun }) => ({
  title: `locks through ${title}, with only the manual's ACL (docs/databases/redis.md)`,
  server: 'redis',
  isInBun,
  concurrency: 8,
  rows: () =>
    [0, 3].flatMap((database) =>
      Object.entries(OUTAGES).map(([name, outage]) => ({
        title: `${name} in database ${database}`,
        run: () => recover(open, database, outage),
      })),
    ),
}));
