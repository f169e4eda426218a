import type { Engine } from './engine.ts';

/** What Pawl's own engines offer beyond the public interface, so that clients and servers can notice an unsafe setup. */
export interface SetupChecks extends Engine {
  /** @throws StoreUnusableError if the store's settings can lose locks */
  rejectIfUnsafe?(): Promise<void>;
  /**
   * Identifies a store that only one machine can reach, as `ORIGIN.COPY`. The origin survives a reboot and a restore, and the whole
   * ID is only the same for engines that see the same locks right now. Returns `undefined` if it can't tell at the moment.
   */
  storeId?(): string | undefined;
  /** How long ago the store has come back from a snapshot, in ms, if it has. It may have forgotten what happened before that. */
  restoredAgoMs?(): Promise<number | undefined>;
}

/** Reports at startup what the first lock would. @throws StoreUnusableError */
export async function rejectIfUnsafe(engine: SetupChecks): Promise<void> {
  await engine.rejectIfUnsafe?.();
}

/** Whether only one machine can reach the store. */
export function isLocalStore({ guarantees: { engine } }: Engine): boolean {
  return engine === 'sqlite' || engine === 'memory';
}

/** What a server tells its clients about its store: the ID of a local one, and otherwise just the kind of database. */
export function storeIdOf(engine: SetupChecks): string | undefined {
  return isLocalStore(engine) ? engine.storeId?.() : /^\w+$/.exec(engine.guarantees.engine)?.[0];
}
