import { beforeAll, describe, expect, it } from 'vitest';
import { CHECKOUT } from '../samples/assemble.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { play } from './faults.ts';
import { installed, Scene } from './scene.ts';
import { TABLE } from './table.ts';

describe.skipIf(!havePostgres() || !haveRedis())('the samples of the guides', () => {
  // An installation blocks this process, which also runs the outside service of every cell.
  beforeAll(() => {
    for (const { install } of TABLE) if (install) installed(install);
  }, 600_000);

  for (const row of TABLE)
    for (const [fault, cells] of Object.entries(row.cells))
      for (const cell of [cells].flat())
        it.concurrent(`${row.name}, ${fault}: ${cell.says} (${row.page})`, {
          timeout: 300_000,
        }, async (test) => {
          const scene = new Scene(row);
          test.onTestFinished(() => scene.stop());
          await play(scene, fault, cell).catch((error) => {
            console.error(`${test.task.name}\n${scene.describe()}`);
            throw error;
          });
        });
});

it('every guide has a row, except those about operating jobs and writing tests, and those that have their own files', () => {
  const withoutRow = CHECKOUT.list('docs/tasks').filter((path) => !TABLE.some(({ page }) => page === path));
  expect(withoutRow).toEqual([
    'docs/tasks/operate-jobs.md',
    'docs/tasks/queues.md',
    'docs/tasks/reservations.md',
    'docs/tasks/testing.md',
  ]);
});
