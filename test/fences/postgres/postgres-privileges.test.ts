import { describe, expect, it, onTestFinished } from 'vitest';
import { memoryEngine } from '../../../src/engines/memory/index.ts';
import { postgresFence } from '../../../src/fences/postgres/index.ts';
import { connect } from '../../../src/index.ts';
import { restore } from '../../releases/saved.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { emptyPostgres } from '../guarded-databases.ts';
import { withInvoices } from '../real-tables.ts';
import { newRole, WRITER_GRANTS } from './postgres-roles.ts';

async function withOldFence() {
  const invoices = await withInvoices(emptyPostgres);
  await restore('fence', '0.3.0', { kind: 'postgres', address: invoices.address });
  return invoices;
}

describe.skipIf(!havePostgres())('the Postgres fence needs no more privileges than in 0.3.0', () => {
  it.each([
    'REVOKE SELECT ON pg_namespace FROM PUBLIC',
    'ALTER DATABASE {database} SET default_transaction_read_only = on',
  ])('U1: an application can migrate at startup after %s', async (statement) => {
    const invoices = await withOldFence();
    const app = await newRole(invoices, 'app', ...WRITER_GRANTS);
    await invoices.sql(statement.replace('{database}', new URL(invoices.address).pathname.slice(1)));
    await expect(postgresFence().migrate(app)).resolves.toBeUndefined();
  });

  it.each(['clock_timestamp', 'has_table_privilege(text, text)', 'has_function_privilege(text, text)'])(
    'U1: a transaction under maxHoldMs does not need %s',
    async (name) => {
      const invoices = await withOldFence();
      await invoices.guard();
      const app = await newRole(invoices, 'app', ...WRITER_GRANTS);
      await invoices.sql(`REVOKE EXECUTE ON FUNCTION ${name} FROM PUBLIC`);
      const pawl = await connect(memoryEngine());
      onTestFinished(() => pawl.close());
      expect(await pawl.transaction('invoice:1', { maxHoldMs: 60_000 }, app, () => 'done')).toBe('done');
    },
  );
});
