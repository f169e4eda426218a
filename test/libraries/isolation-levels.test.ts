/** Prisma, TypeORM and Sequelize only ask for READ COMMITTED once the fence has found another default. */

import { describe, expect, it, vi } from 'vitest';
import { postgresFence } from '../../src/fences/postgres/index.ts';
import { pgPool } from './clients/drivers.ts';
import { prisma, prismaOnPool } from './clients/prisma.ts';
import { sequelize } from './clients/sequelize.ts';
import { typeorm } from './clients/typeorm.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

const FAIL_UNLESS_READ_COMMITTED = `SELECT 1 / (current_setting('transaction_isolation') = 'read committed')::int`;

const withDefault = (level: string, open) => async (address) => {
  const { db, close } = await pgPool(address);
  await db.query(`ALTER ROLE CURRENT_USER IN DATABASE ${new URL(address.url).pathname.slice(1)}
    SET default_transaction_isolation = '${level}'`);
  await postgresFence().migrate(db);
  await close();
  return open(address);
};

describe.skipIf(!postgres.have()).each(['repeatable read', 'serializable'])(
  'with the default %s',
  (level) => {
    it.each(Object.entries({ prisma, prismaOnPool, typeorm, sequelize }))(
      'S8, S10: %s runs each callback once, as READ COMMITTED, even in concurrent first transactions',
      async (_, open) => {
        const { client, db, pawl, database } = await setUp(postgres, withDefault(level, open));
        await expect(client.run(db, FAIL_UNLESS_READ_COMMITTED)).rejects.toThrow();
        const callback = vi.fn(async (tx) => {
          await client.run(tx, FAIL_UNLESS_READ_COMMITTED);
          await client.run(tx, 'UPDATE invoice SET total = total + 1');
        });
        const round = () =>
          Promise.all(
            ['a', 'b', 'c'].map((name) => pawl.transaction(name, { maxHoldMs: 600_000 }, db, callback)),
          );
        await round();
        await round();
        expect([callback.mock.calls.length, await database.value()]).toEqual([6, 6]);
      },
    );
  },
);
