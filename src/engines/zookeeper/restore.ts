import type { Version } from '../engine.ts';
import type { ZooKeeperConnection } from './connection.ts';
import { Floor, raiseFloor } from './floor.ts';
import type { Layout } from './layout.ts';
import { MainConnection, readSnapshot } from './main-connection.ts';
import { CODE, dataOperation, encodeMulti } from './protocol.ts';

/**
 * Checks the store after a reconnect, because ZooKeeper may have been restored or replaced in the meantime. If Pawl's nodes are
 * missing, it creates them. If the versions have fallen below `highest`, it raises them, so that this engine's tokens keep rising.
 *
 * @param connection the new connection of `main`, which no call has used yet.
 * @param highest the highest version that this engine has seen.
 * @returns the current floor, or `undefined` if it can't be read.
 */
export async function repairIfRestored(
  main: MainConnection,
  connection: ZooKeeperConnection,
  layout: Layout,
  highest: Version,
): Promise<Floor | undefined> {
  for (;;) {
    const { zxid, results } = await readSnapshot(connection, encodeMulti([dataOperation(layout.floor)]));
    const [part] = results;
    // Leave other errors, such as a missing permission, for the calls to report.
    if (part?.code !== CODE.ok && part?.code !== CODE.noNode) return undefined;
    const floor = part.code === CODE.ok ? new Floor(layout, part) : undefined;
    if (floor !== undefined && zxid + floor.offset >= highest) return floor;
    // Calls on `main` wait for this function, so the repair needs a connection of its own.
    const other = new MainConnection(main.access, main.clock);
    try {
      await layout.prepare(other, false);
      await raiseFloor(other, layout, highest);
    } finally {
      await other.close();
    }
  }
}
