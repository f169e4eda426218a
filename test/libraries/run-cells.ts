import { fenceConformance } from 'pawl/testing';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { CELLS } from './cells.ts';
import type { Deployment } from './databases/database.ts';

/** Runs the suite for each cell of one database. The cells run at the same time, because their tests mostly wait. */
export function runCells(database: string, deployment: Deployment): void {
  describe.skipIf(!deployment.have()).concurrent(database, () => {
    beforeAll(() => deployment.start(), 600_000);
    afterAll(() => deployment.stop());
    for (const { library, connect, lacks } of CELLS.filter((cell) => cell.database === database)) {
      let reserved: ReturnType<Deployment['reserve']> | undefined;
      fenceConformance({
        name: `${library} on ${database}`,
        lacks,
        describe,
        it: (name, body) => it(name, { concurrent: false }, body),
        async start() {
          reserved ??= deployment.reserve();
          const subject = await (await reserved)();
          return { ...subject, connect: async (route) => connect(await subject.address(route)) };
        },
      });
    }
  });
}
