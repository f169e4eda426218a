/** Counts the round trips of a fenced transaction on the wire, where a plain one with the same update takes three. */

import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mysql2, pgPool, postgresJs } from './clients/drivers.ts';
import { drizzle } from './clients/drizzle.ts';
import { knex } from './clients/knex.ts';
import { kysely } from './clients/kysely.ts';
import { mikroOrm } from './clients/mikro-orm.ts';
import { prisma, prismaOnPool } from './clients/prisma.ts';
import { sequelize } from './clients/sequelize.ts';
import { writing } from './clients/sql.ts';
import { typeorm } from './clients/typeorm.ts';
import { HOST } from './databases/database.ts';
import { newMariadb } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

/** Opens a library behind a relay, which counts how often a connection sends something after it has received a response. */
const counted = (open) => async (address) => {
  const [url, count] = [new URL(address.url), { trips: 0 }];
  const port = Number(url.port);
  const relay = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: HOST, port, noDelay: true }).on('error', () => {});
    let isWaiting = false;
    client.on('error', () => {}).on('close', () => server.destroy());
    client.on('data', () => {
      if (!isWaiting) count.trips += 1;
      isWaiting = true;
    });
    server.on('data', () => (isWaiting = false));
    client.pipe(server).pipe(client);
  });
  await once(relay.listen(0, HOST), 'listening');
  onTestFinished(() => void relay.close());
  url.port = String(relay.address().port);
  return { ...(await open({ ...address, url: url.href })), count };
};

/** The first transactions take more, and so does one that a busy machine has held up before its commit. */
async function fewestTrips(deployment, open, maxHoldMs: number | undefined): Promise<number> {
  const { client, db, pawl, database } = await setUp(deployment, counted(open));
  const counts = [];
  for (let total = 1; total <= 12; total += 1) {
    client.count.trips = 0;
    await pawl.transaction('a', { maxHoldMs }, db, (tx) => client.run(tx, writing(total)));
    counts.push(client.count.trips);
  }
  expect(await database.value()).toBe(12);
  return Math.min(...counts);
}

describe.skipIf(!postgres.have())('a fenced transaction with one update on Postgres', () => {
  it.each([
    ['pg', 3, pgPool],
    ['Drizzle', 3, drizzle],
    ['postgres.js', 4, postgresJs],
    ['Kysely', 4, kysely],
    ['Knex', 4, knex],
    ['MikroORM', 4, mikroOrm],
    ['TypeORM', 4, typeorm],
    ['Sequelize', 4, sequelize],
    ["Prisma on the application's pool", 4, prismaOnPool],
    ['Prisma on its own pool', 6, prisma],
  ])('through %s takes %i round trips, even with maxHoldMs (docs/performance.md)', async (_, trips, open) => {
    for (const maxHoldMs of [undefined, 600_000])
      expect(await fewestTrips(postgres, open, maxHoldMs)).toBe(trips);
  });
});

const mariadb = newMariadb();

describe.skipIf(!mariadb.have())('a fenced transaction with one update on MariaDB', () => {
  beforeAll(() => mariadb.start(), 600_000);
  afterAll(() => mariadb.stop());

  it.each([
    ['mysql2', 6, mysql2],
    ['Drizzle', 6, drizzle],
    ['Kysely', 8, kysely],
  ])(
    'through %s takes %i round trips, and one more with maxHoldMs (docs/performance.md)',
    async (_, trips, open) => {
      expect(await fewestTrips(mariadb, open, undefined)).toBe(trips);
      expect(await fewestTrips(mariadb, open, 600_000)).toBe(trips + 1);
    },
  );
});
