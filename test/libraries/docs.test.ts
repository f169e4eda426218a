import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { documentedPrograms } from '../support/servers/server-tools.ts';
import { cellTables } from './cell-table.ts';
import { HOST } from './databases/database.ts';
import { mongodbDeployment } from './databases/mongodb.ts';
import { postgres } from './databases/postgres.ts';
import { redisDeployment } from './databases/redis.ts';
import { sqlite } from './databases/sqlite.ts';

const run = promisify(execFile);
const here = import.meta.dirname;
const read = (path: string) => readFileSync(join(here, path), 'utf8');

const folder = mkdtempSync(join(here, '.snippets-'));
symlinkSync(join(here, 'generated/postgresql'), join(folder, 'generated'));
afterAll(() => rmSync(folder, { recursive: true }));

const PROGRAMS = {
  libraries: documentedPrograms('reference/libraries'),
  fences: documentedPrograms('fences'),
  conformance: [read('../../examples/fence-conformance.ts')],
};

const examples = Object.entries(PROGRAMS).flatMap(([name, programs]) =>
  programs.map((program, index) => {
    const file = `${name}-${index + 1}.ts`;
    writeFileSync(join(folder, file), program);
    return { file, program };
  }),
);

describe.concurrent('docs/reference/libraries.md and docs/fences.md', () => {
  it('lists the tested libraries exactly as `node test/libraries/cell-table.ts` prints them', () => {
    expect(read('../../docs/reference/libraries.md')).toContain(cellTables()[0]);
  });

  it('lists the known issues exactly as `node test/libraries/cell-table.ts` prints them', () => {
    expect(read('../../docs/reference/known-issues.md')).toContain(cellTables()[1]);
  });

  it("tx has each library's own type, other objects fail to compile, and the examples compile", async () => {
    const config = { extends: '../types/tsconfig.json', include: ['*.ts', '../types'] };
    writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config));
    const { stdout } = await run(join(here, '../../node_modules/.bin/tsc'), ['-p', folder]).catch(
      (error) => error,
    );
    expect(stdout).toBe('');
  });

  const deployments = {
    DATABASE_URL: postgres,
    MONGO_URL: mongodbDeployment(),
    REDIS_URL: redisDeployment('cluster'),
    'node:sqlite': sqlite,
  };
  describe.each(Object.entries(deployments))('with %s', (variable, deployment) => {
    beforeAll(() => deployment.have() && deployment.start(), 600_000);
    afterAll(() => deployment.stop());
    it.skipIf(!deployment.have()).each(examples.filter(({ program }) => program.includes(variable)))(
      'the example $file runs',
      async ({ file }) => {
        const database = await (await deployment.reserve())();
        const { url, entryPort } = await database.address();
        const env = { ...process.env, [variable]: url ?? `redis://${HOST}:${entryPort}` };
        const running = run(process.execPath, ['--conditions=pawl-source', file], { cwd: folder, env });
        const { stdout } = await running.finally(() => database.stop());
        expect(stdout).toMatch(deployment === sqlite ? /pass [1-9]\d+\n.*fail 0/ : /total: 100\b/);
      },
    );
  });

  it('has no example that these tests leave out', () => {
    const runs = ({ program }) => Object.keys(deployments).some((variable) => program.includes(variable));
    expect(examples.filter((example) => !runs(example))).toEqual([]);
  });
});
