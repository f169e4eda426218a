import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { sqliteEngine } from '../../src/engines/sqlite/index.ts';
import { connect } from '../../src/index.ts';
import { serve } from '../../src/server/index.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { haveProgram } from '../support/servers/server-tools.ts';

const BIN = fileURLToPath(new URL('../../node_modules/.bin', import.meta.url));

/** The shell sample of a page that contains `text`. */
function sample(page: string, text: string): string {
  const blocks = CHECKOUT.read(`docs/${page}.md`).matchAll(/^```(?:ba)?sh\n(.*?)^```/gms);
  return [...blocks].map(([, code]) => code).find((code) => code.includes(text));
}

async function setUp() {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-shell-'));
  const store = join(folder, 'locks.db');
  const engine = await sqliteEngine({ path: store });
  const server = await serve({ engine, port: 0 });
  const pawl = await connect(server.url);
  onTestFinished(async () => {
    await pawl.close();
    await server.close();
    await engine.close();
    rmSync(folder, { recursive: true });
  });
  /** Runs a script without `-e`, because a user's shell doesn't have it either. */
  function run(script: string): Promise<{ code: unknown; stdout: string; stderr: string }> {
    const locks = script.includes('curl')
      ? { PAWL_SERVER: server.url }
      : { PAWL_DB: store, DATABASE_URL: store };
    const env = { ...process.env, ...locks, PATH: BIN + delimiter + process.env.PATH };
    return new Promise((resolve) => {
      execFile('sh', ['-c', script], { cwd: folder, env }, (error, stdout, stderr) =>
        resolve({ code: error?.code ?? 0, stdout, stderr }),
      );
    });
  }
  return { folder, pawl, run };
}

describe.skipIf(!haveProgram('curl'))('the curl samples', () => {
  describe.each([
    ['service', 'deploy:web', '# Do your work'],
    ['reference/http', 'deploy', '# Repeat this'],
  ])('docs/%s.md', (page, lock, comment) => {
    const withWork = (work: string) => sample(page, 'curl').replace(comment, `${work}\n$&`);

    it('stops before its work if the lock is held', async () => {
      const { pawl, run } = await setUp();
      await pawl.acquire(lock);
      const result = await run(withWork('echo working').replace('5000', '1000'));
      expect(result.stdout).not.toMatch(/working|token/);
      expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('"code":"PAWL_') });
    });

    it('stops and releases the lock if a step of its work fails', async () => {
      const { pawl, run } = await setUp();
      expect(await run(withWork('(exit 3)\necho continued'))).toMatchObject({ code: 3 });
      expect((await pawl.inspect(lock)).holders).toEqual([]);
    });
  });

  it.each([
    ['lock', 'pawl break deploy --token "$(echo "$LEASE" | field token)" --reason test'],
    ['session', 'curl -sS -X DELETE "$URL/v1/sessions/$SESSION"'],
  ])('the renewal stops the script if the %s is gone', async (_, lose) => {
    const { run } = await setUp();
    const { code, stderr } = await run(
      sample('reference/http', 'curl').replace('# Repeat this', `${lose}\n$&`),
    );
    expect(code).not.toBe(0);
    expect(stderr).toContain('The lease was not renewed.');
  });
});

describe('the script of docs/tasks/migrations.md', () => {
  const startup = (migration: string) =>
    `${sample('tasks/migrations', 'pawl run').replace('prisma migrate deploy', migration)}echo started`;

  it("doesn't start the instance if the lock stays held", async () => {
    const { pawl, run } = await setUp();
    await pawl.acquire('migrate');
    expect(await run(startup('echo migrated').replace('10m', '0'))).toMatchObject({ code: 75, stdout: '' });
  });

  it('starts the instance only if the migration succeeds', async () => {
    const { run } = await setUp();
    expect(await run(startup('false'))).toMatchObject({ code: 1, stdout: '' });
    expect(await run(startup('true'))).toMatchObject({ code: 0, stdout: 'started\n' });
  });
});

it.each([
  ['reference/fences-by-hand', 'report', 'date', 'out'],
  ['reference/cli', 'version', 'node -v', 'version.txt'],
])(
  'docs/%s.md: fence-write keeps the file if the command fails or the lock is held',
  async (page, lock, command, file) => {
    const { folder, pawl, run } = await setUp();
    const script = sample(page, 'fence-write');
    writeFileSync(join(folder, file), 'old');
    expect(await run(script.replace(command, 'false'))).toMatchObject({ code: 1 });
    await pawl.acquire(lock);
    expect(await run(script.replace(' -- ', ' --wait 0 -- '))).toMatchObject({ code: 75 });
    expect(readFileSync(join(folder, file), 'utf8')).toBe('old');
  },
);
