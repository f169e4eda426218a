import { defineContract, postgres15, postgresDriver } from '@prisma/orm-postgres/contract-builder';
import postgres from '@prisma/orm-postgres/runtime';
import { createPawl } from 'pawl';

const contract = defineContract(
  { requiredCapabilities: [...postgres15, ...postgresDriver] },
  ({ field, model, type }) => ({
    models: {
      invoice: model('invoice', {
        fields: { id: field.column(type.Int()).id(), total: field.column(type.Int()) },
      }),
    },
  }),
);
const connectionString = process.env.DATABASE_URL ?? 'postgres://localhost/shop';
const db = postgres({ contract, url: connectionString, verifyContractSignature: false });

// sample: tx.orm.public.invoice

console.log(await db.orm.public.invoice.all());
await pawl.close();
await db.close();
