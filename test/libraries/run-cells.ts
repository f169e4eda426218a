import { setImmediate } from 'node:timers/promises';
import { fenceConformance } from 'pawl/testing';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { CELLS } from './cells.ts';
import type { Deployment } from './databases/database.ts';
import { loadDrivers } from './load-drivers.ts';

let lastTurn = Promise.resolve();

/**
 * Waits for a turn of the event loop in which no other check starts. SQLite and PGlite respond without such a turn, so their
 * checks would otherwise run back to back, and no timer of another cell could fire.
 */
function ownTurn() {
  lastTurn = lastTurn.then(() => setImmediate());
  return lastTurn;
}

/** Runs the suite for each cell of one database. The cells run at the same time, because their tests mostly wait. */
export function runCells(database: string, deployment: Deployment): void {
  const cells = CELLS.filter((cell) => cell.database === database && !cell.isInBun);
  describe.skipIf(!deployment.have())(database, () => {
    beforeAll(async () => {
      await deployment.start();
      await loadDrivers(deployment, cells);
    }, 600_000);
    afterAll(() => deployment.stop());
    for (const { library, connect, lacks } of cells) {
      let reserved: ReturnType<Deployment['reserve']> | undefined;
      fenceConformance({
        name: `${library} on ${database}`,
        lacks,
        describe: describe.concurrent,
        it: (name, body) => it(name, { concurrent: false }, body),
        async start() {
          await ownTurn();
          reserved ??= deployment.reserve();
          const subject = await (await reserved)();
          return { ...subject, connect: async (route) => connect(await subject.address(route)) };
        },
      });
    }
  });
}
