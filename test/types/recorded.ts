import { memoryOnceStore, once, type Recorded } from 'pawl/fences/once';

interface Charge {
  id: string;
  lines: { amount: number; note?: string }[];
}

/** A generic wrapper has to name the type. */
const record = <T>(operation: () => Promise<T>): Promise<Recorded<T>> =>
  once(memoryOnceStore(), 'k', operation, { onCrash: 'refuse' });

export const charge: Charge = await record(async (): Promise<Charge> => ({ id: 'ch_1', lines: [] }));
export const nothing: Promise<void> = record(async () => {});
export const at: string = (await record(async () => ({ at: new Date() }))).at;
// @ts-expect-error Promises inside an object are not awaited.
export const ids: number[] = (await record(async () => ({ ids: [Promise.resolve(1)] }))).ids;
// @ts-expect-error A replay has no Map.
(await record(async () => new Map([['a', 1]]))).get('a');
// @ts-expect-error A replay has no Response.
export const ok = (await record(async () => new Response())).ok;
