import { type MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';

/** Writes records as another release would have, by their keys. */
export async function storeRecords(store: MemoryStore, records: Record<string, object>): Promise<void> {
  const engine = memoryEngine({ store });
  const puts = Object.entries(records).map(([key, record]) => ({ key, value: JSON.stringify(record) }));
  await engine.commit([{ conditions: [], alive: [], puts, deletes: [], messages: [] }]);
  await engine.close();
}

/** Leaves a job in a format that only a later release can read. */
export function storeLaterJob(store: MemoryStore, name: string): Promise<void> {
  const lock = { format: 2, permits: null, holders: [], nextTicket: 0, waiting: 0, nextShared: 0 };
  return storeRecords(store, { [`job/${name}`]: { format: 99 }, [`lock/${name}`]: lock });
}
