import { expect, it, onTestFinished, vi } from 'vitest';
import { MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { allJobs } from '../../src/node/jobs.ts';

it('lists the jobs in the order of their names, and only reads the locks of those that are running', async () => {
  const store = new MemoryStore();
  const engine = memoryEngine({ store });
  onTestFinished(() => engine.close());
  await using pawl = await connect(memoryEngine({ store }));
  const read = vi.spyOn(engine, 'read');
  const statuses = async () =>
    (await allJobs(engine, Date.now())).map(({ name, status }) => `${name} ${status}`);
  for (const name of ['a', 'c']) await pawl.oncePer(name, { exactly: 1 }, () => {});

  expect(await statuses()).toEqual(['a waiting', 'c waiting']);
  expect(read).not.toHaveBeenCalled();

  const { value } = await pawl.oncePer('b', { exactly: 1 }, statuses);
  expect(value).toEqual(['a waiting', 'b running', 'c waiting']);
  expect(read.mock.calls).toEqual([[{ keys: ['job/b', 'lock/b'], ranges: [] }]]);
});
