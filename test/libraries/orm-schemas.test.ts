import { PrismaPg } from '@prisma/adapter-pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { knex } from './clients/knex.ts';
import { prisma } from './clients/prisma.ts';
import { typeorm } from './clients/typeorm.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

const schema = 'staging';

describe.skipIf(!postgres.have())('an ORM with a schema of its own', () => {
  beforeAll(() => postgres.start(), 600_000);
  afterAll(() => postgres.stop());

  it.each([
    ['Knex', knex, () => ({ searchPath: [schema, 'public'] })],
    ['TypeORM', typeorm, () => ({ schema })],
    ['Prisma', prisma, ({ url }) => ({ adapter: new PrismaPg({ connectionString: url }, { schema }) })],
  ])('J1: %s is rejected until the schema of the locks is named', async (_, open, optionsFor) => {
    const { db } = await setUp(postgres, (address) => open({ ...address, options: optionsFor(address) }));
    await expect(connect(db)).rejects.toThrow(/staging.*schema option/);
    await (await connect(db, { schema: 'pawl' })).close();
  });
});
