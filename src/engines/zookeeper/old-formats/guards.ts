import type { MainConnection } from '../main-connection.ts';
import { CODE, dataOperation, deleteOperation, type Operation } from '../protocol.ts';

/**
 * The operations that delete the write counters of the first layout, which are under `guard`.
 *
 * @returns no operations if the store has no such counters.
 */
export async function deletionsOfGuards(
  main: MainConnection,
  root: string,
  count: number,
): Promise<Operation[]> {
  const folder = `${root}/guard`;
  const [found] = (await main.multiRead([dataOperation(folder)])).results;
  if (found?.code === CODE.noNode) return [];
  const guards = Array.from({ length: count }, (_, guard) => `${folder}/${guard}`);
  return [...guards, folder].map((path) => deleteOperation(path));
}
