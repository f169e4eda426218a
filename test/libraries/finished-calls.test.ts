import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CELLS } from './cells.ts';
import { newMysql } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { sqlite } from './databases/sqlite.ts';

const ROUNDS = 8;
const PROGRAM = fileURLToPath(new URL('finished-calls.ts', import.meta.url));

for (const [database, deployment] of Object.entries({
  Postgres: postgres,
  MySQL: newMysql(),
  SQLite: sqlite,
})) {
  describe.skipIf(!deployment.have())(`finished calls on ${database}`, { concurrent: true }, () => {
    beforeAll(() => deployment.start(), 600_000);
    afterAll(() => deployment.stop());

    const cells = CELLS.filter((cell) => cell.database === database && !cell.isInBun && !cell.lacks.support);
    it.for(cells)(
      'leave no object and no listener behind: $library',
      { concurrent: false },
      async ({ library }, { onTestFinished }) => {
        const subject = await (await deployment.reserve())();
        onTestFinished(() => subject.stop());
        const order = JSON.stringify({ library, database, address: await subject.address(), rounds: ROUNDS });
        const { stdout } = await promisify(execFile)(process.execPath, [
          '--conditions=pawl-source',
          '--expose-gc',
          PROGRAM,
          order,
        ]);
        const [afterFew, afterMany] = JSON.parse(stdout);
        // Anything that stays behind would add at least one object in each further round.
        expect(afterMany - afterFew).toBeLessThan(9 * ROUNDS);
      },
    );
  });
}
