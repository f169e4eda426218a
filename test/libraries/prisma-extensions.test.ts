/** Pawl adds an extension of its own to the client, and sets its private `_appliedParent`, so that the user's don't notice. */

import { describe, expect, it } from 'vitest';
import { prisma } from './clients/prisma.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

const inCents = (args) => ({ ...args, data: { total: args.data.total * 100 } });
const update = (tx) => tx.invoice.update({ where: { id: 1 }, data: { total: 5 } });

const MODEL = {
  model: {
    invoice: {
      update(args) {
        return this.$parent.invoice.update(inCents(args));
      },
    },
  },
};
const QUERY = { query: { invoice: { update: ({ args, query }) => query(inCents(args)) } } };
const RESULT = {
  result: { invoice: { total: { needs: { total: true }, compute: ({ total }) => total / 100 } } },
};

/** Each row has the extensions, in order, and what a transaction does with them. */
const EXTENDED = {
  'a method of a model': [[MODEL]],
  'a method of all models': [
    [
      {
        model: {
          $allModels: {
            update(args) {
              return this.$parent[this.$name].update(inCents(args));
            },
          },
        },
      },
    ],
  ],
  'a method of the client': [
    [
      {
        client: {
          $executeRawUnsafe(text, ...values) {
            return this.$parent.$executeRawUnsafe(text.replace('total =', 'total = 100 *'), ...values);
          },
        },
      },
    ],
    (tx) => tx.$executeRawUnsafe('UPDATE invoice SET total = 5'),
  ],
  'a query extension': [[QUERY]],
  'a result extension': [[RESULT]],
  'a method on top of a query and a result extension': [[QUERY, RESULT, MODEL]],
  'an extension that is a function': [[(client) => client.$extends(MODEL)]],
  "a method that calls its parent's parent": [
    [
      QUERY,
      {
        model: {
          invoice: {
            update(args) {
              return this.$parent.$parent.invoice.update(args);
            },
          },
        },
      },
    ],
  ],
  'no extension, and $parent': [[], (tx) => update(tx.$parent)],
};

describe.skipIf(!postgres.have())("lease.transaction with Prisma's extensions", () => {
  it.each(Object.entries(EXTENDED))(
    "S7: stores and returns the same as Prisma's own transaction, with %s",
    async (_, [extensions, write = update]) => {
      const { db: base, pawl, database } = await setUp(postgres, prisma);
      const db = extensions.reduce((client, extension) => client.$extends(extension), base);
      const outcomeOf = async (transaction) => {
        await base.invoice.updateMany({ data: { total: 0 } });
        return [JSON.stringify(await transaction(write)), await database.value()];
      };
      const expected = await outcomeOf((callback) => db.$transaction(callback));
      expect(expected[1]).not.toBe(0);
      expect(await outcomeOf((callback) => pawl.transaction('a', db, callback))).toEqual(expected);
    },
  );

  it('S7: runs an extension of $transaction once', async () => {
    const { db: base, pawl } = await setUp(postgres, prisma);
    let count = 0;
    function $transaction(...args) {
      count += 1;
      return this.$parent.$transaction(...args);
    }
    const db = base.$extends({ client: { $transaction } });
    await pawl.transaction('a', db, update);
    count = 0;
    await pawl.transaction('a', db, update);
    expect(count).toBe(1);
  });

  it('S7: rejects a COMMIT that is sent through $parent, and rolls back', async () => {
    const { db: base, pawl, database } = await setUp(postgres, prisma);
    const before = await database.value();
    const call = pawl.transaction('a', base.$extends(MODEL), async (tx) => {
      await update(tx);
      await tx.$parent.$executeRawUnsafe('COMMIT');
    });
    await expect(call).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
    expect(await database.value()).toBe(before);
  });
});
