import { logStatement } from './logger.ts';
import { statements } from './sql.ts';

/** Loads Prisma on first use, because Bun imports the table of all libraries too. */
export async function invoiceContract() {
  const { defineContract, postgres15, postgresDriver } = await import(
    '@prisma/orm-postgres/contract-builder'
  );
  return defineContract(
    { requiredCapabilities: [...postgres15, ...postgresDriver] },
    ({ field, model, type }) => ({
      models: {
        invoice: model('invoice', {
          fields: { id: field.column(type.Int()).id(), total: field.column(type.Int()) },
        }),
      },
    }),
  );
}

const logger = { name: 'logger', beforeEncode: ({ sql }) => logStatement(sql) };

/** The tests create their tables without Prisma, so the database has no signature. */
const settings = async () => ({
  contract: await invoiceContract(),
  verifyContractSignature: false,
  middleware: [logger],
});

export async function prisma8({ url, options = { url } }) {
  const { default: postgres } = await import('@prisma/orm-postgres/runtime');
  return clientOf(postgres({ ...(await settings()), ...options }));
}

export async function serverlessPrisma8({ url }) {
  const { default: serverless } = await import('@prisma/orm-postgres/serverless');
  return clientOf(await serverless(await settings()).connect({ url }));
}

function clientOf(db) {
  const invoice = (tx) => tx.orm.public.invoice.where({ id: 1 });
  return {
    ...statements(db, (tx, text) => tx.execute(tx.raw.sql([text]).affectedCount().build())),
    read: async (tx) => (await invoice(tx).first()).total,
    write: (tx, total) => invoice(tx).updateFirst({ total }),
    transaction: (work) => db.transaction(work),
    savepoint: (tx, work) => tx.transaction(work),
    close: () => db.close(),
  };
}
