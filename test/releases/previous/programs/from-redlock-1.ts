import { connect } from 'pawl';

const pawl = await connect(process.env.REDIS_URL);
type Edit = string;
const applyEdit = (text: string, edit: Edit) => text + edit;
const texts = new Map<string, string>();
const storage = {
  load: async (id: string) => texts.get(id) ?? '',
  save: async (id: string, text: string) => texts.set(id, text),
};

async function editDocument(id: string, edit: Edit) {
  if (!/^[1-9]\d*$/.test(id)) throw new TypeError('The ID must be a positive integer.');
  const options = { ttlMs: 30_000, maxHoldMs: 30_000, waitMs: 10_000 };
  await pawl.withLock(`doc:${id}`, options, async (lease) => {
    const text = await storage.load(id);
    lease.assertHeld(); // Don't save if loading took so long that the lock is gone.
    await storage.save(id, applyEdit(text, edit));
  });
}

await Promise.all([editDocument('1', 'a'), editDocument('1', 'b')]);
console.log(await storage.load('1'));
await pawl.close();
