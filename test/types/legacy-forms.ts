import { describe, HeldError, type HoldState, type OpenOptions, open } from 'pawl';
import { MemoryFaults, MemoryStore, memoryEngine } from 'pawl/engines/memory';
import type { Bearer } from 'pawl/fences';
import type { SqliteFence } from 'pawl/fences/sqlite';
import { assembly, type Block, blocks, type Claim, verify } from 'pawl/lab';
import { serve } from 'pawl/server';

/** Never runs. It uses the forms of 4c317ed. */
export async function program(fence: SqliteFence, header: string): Promise<unknown[]> {
  const faults = new MemoryFaults();
  faults.onWake = (inbox, message) => inbox.length + message.length;
  const store = new MemoryStore();
  store.onEnded((ids) => ids.concat(store.endedSessions()));
  const engine = memoryEngine({ store, faults });
  const options: OpenOptions = { maxWaiters: engine.maxGuards ?? 5 };
  const state: HoldState = (await open(engine, options).acquire('x')).state;
  const signed: Bearer = header;
  fence.raise('x', header);
  const lessons: readonly Block[] = blocks;
  const claims: readonly Claim[] = verify();
  return [
    signed,
    lessons,
    assembly().figures.rows[0]?.lost,
    claims,
    new HeldError('x', describe(state)),
    serve({ engine, renewSessions: false }),
  ];
}
