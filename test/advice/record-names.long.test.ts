import { describe, expect, it } from 'vitest';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { databaseFor, loadSample } from './guide-sample.ts';

const page = 'docs/tasks/entity.md';
const UUID = 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11';
const WITHOUT_CHECK = { '!Number.isSafeInteger(id)': 'false' };

async function invoice(type: string, id: string, replace = {}) {
  const sql = `CREATE TABLE invoice AS SELECT '${id}'::${type} AS id, 0 AS total`;
  const { url, pool, select, newClient } = await databaseFor(page, sql);
  const pawl = newClient();
  /** Adds 1 under each ID. Neither request writes until the other has read the total, or waits for the lock. */
  async function addConcurrently(ids: unknown[]) {
    let reads = 0;
    async function quote(ownId) {
      reads += 1;
      await expect.poll(async () => reads + (await pawl.inspect(`invoice:${ownId}`)).waiting).toBe(2);
      return 1;
    }
    const sample = { page, declares: 'function addUsage', replace };
    await Promise.all(ids.map(await loadSample(sample, { pawl, pool, pricing: { quote } })));
    return (await select('SELECT total FROM invoice'))[0];
  }
  return { url, select, addConcurrently };
}

describe.skipIf(!havePostgres())('two spellings of one ID', () => {
  it('are rejected as strings, and share a lock as numbers (docs/tasks/entity.md)', async () => {
    const { addConcurrently } = await invoice('int', '42');
    await expect(addConcurrently(['42', '042'])).rejects.toThrow('must be an integer');
    expect(await addConcurrently(['42', '042'].map(Number))).toBe(2);
  });

  it.each([
    ['lose an update if the name comes from the request', false, 1],
    ['share a lock if the name comes from the database', true, 2],
  ])('%s (docs/tasks/entity.md)', async (_, looksUp, total) => {
    const { select, addConcurrently } = await invoice('uuid', UUID, WITHOUT_CHECK);
    const lookUp = async (id) => (await select(`SELECT id FROM invoice WHERE id = '${id}'`))[0];
    const ids = [UUID, UUID.toUpperCase()];
    expect(await addConcurrently(looksUp ? await Promise.all(ids.map(lookUp)) : ids)).toBe(total);
  });

  it("can't both edit a document (docs/from-redlock.md)", async () => {
    const pawl = (await databaseFor(page)).newClient();
    const saved = [];
    const storage = { load: () => '', save: (id) => saved.push(id) };
    const sample = { page: 'docs/from-redlock.md', declares: 'function editDocument' };
    const editDocument = await loadSample(sample, { pawl, storage, applyEdit: () => '' });
    await Promise.allSettled(['42', '042'].map((id) => editDocument(id)));
    expect(saved).toEqual(['42']);
  });

  it("can't reach the lock through a function's event (docs/deploy/serverless.md)", async () => {
    const { url } = await invoice('int', '42');
    const sample = { page: 'docs/deploy/serverless.md', declares: 'function handler' };
    const handler = await loadSample(sample, { process: { env: { DATABASE_URL: url } } });
    await expect(handler({ invoice: '042' })).rejects.toThrow('must be an integer');
    expect(await handler({ invoice: 42 })).toMatchObject({ total: 50 });
  });
});
