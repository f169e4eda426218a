import { afterAll, beforeAll, describe, it } from 'vitest';
import { SERVERS } from './outages/servers.ts';
import { TABLE } from './outages/table.ts';
import { inBun } from './run-in-bun.ts';

/* Pawl recognizes an outage by each library's own words for it, so this table tries every library with every kind of outage. */

for (const [database, cells] of Map.groupBy(TABLE, (cell) => cell.database)) {
  const { have, start } = SERVERS[database];

  describe.skipIf(!have())(`once on ${database}`, () => {
    const cleanup = new AsyncDisposableStack();
    let ports: object;
    beforeAll(async () => {
      ports = await start(cleanup);
    }, 600_000);
    afterAll(() => cleanup.disposeAsync());

    // A login to MongoDB hashes the password. On a busy machine, concurrent ones keep each other past the rows' short timeouts.
    const concurrent = database !== 'MongoDB';
    for (const { title, run } of cells.filter(({ isInBun }) => !isInBun))
      it(title, { concurrent }, () => run(ports));

    let bun: ReturnType<typeof inBun> | undefined;
    for (const { title } of cells.filter(({ isInBun }) => isInBun))
      it(title, async ({ expect }) => {
        bun ??= inBun('outages/in-bun.ts', JSON.stringify({ database, ports }));
        expect(JSON.parse((await bun).stdout)[title]).toBe('passed');
      });
  });
}
