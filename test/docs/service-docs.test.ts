import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { type PawlServer, serve } from '../../src/server/index.ts';
import { documentedPrograms, haveProgram, saveProgram } from '../support/servers/server-tools.ts';

const run = promisify(execFile);
const root = fileURLToPath(new URL('../../', import.meta.url));
const page = readFileSync(join(root, 'docs/service.md'), 'utf8');

describe('docs/service.md', () => {
  const engine = memoryEngine();
  let server: PawlServer;
  let folder: string;
  beforeAll(async () => {
    folder = mkdtempSync(join(root, 'test', '.snippets-'));
    server = await serve({ engine, port: 0 });
  });
  afterAll(async () => {
    await server.close();
    await engine.close();
    rmSync(folder, { recursive: true, force: true });
  });

  function snippet(language: string, from = page, index = 0): string {
    const fence = new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'gms');
    const text = [...from.matchAll(fence)][index]?.[1];
    if (text === undefined) throw new Error(`The page has no program in ${language}.`);
    return text;
  }

  async function play(command: string, args: readonly string[], more = {}): Promise<string> {
    const env = {
      ...process.env,
      ...more,
      PAWL_SERVER: server.url,
      PYTHONPATH: join(root, 'clients/python'),
    };
    return (await run(command, [...args], { cwd: folder, env })).stdout;
  }

  it.skipIf(!haveProgram('curl'))('the curl sample acquires and releases a lock in two calls', async () => {
    const said = await play('sh', ['-c', snippet('bash')]);
    expect(said).toMatch(/^\{"name":"deploy:web",.*"endsAtMs":\d+\}\n\{"released":true\}$/);
  });

  it.skipIf(!haveProgram('curl'))(
    'the curl sample of the HTTP reference acquires, renews and releases a lock',
    async () => {
      const said = await play('sh', [
        '-c',
        snippet('bash', readFileSync(join(root, 'docs/reference/http.md'), 'utf8')),
      ]);
      expect(said).toMatch(/^granted with token \d+\n\{"alive":true,/);
      expect(said).toContain('{"released":true}');
      expect(said).toMatch(/\{"closed":true\}\s*$/);
    },
  );

  it.skipIf(!haveProgram('python3'))("the samples in the Python client's README run", async () => {
    const readme = readFileSync(join(root, 'clients/python/README.md'), 'utf8');
    const first = await play('python3', ['-c', snippet('python', readme)]);
    expect(first).toMatch(/^token \d+ for \d+\.\d+ seconds unless renewed\n$/);

    for (const said of [/^token \d+ sends the report\n$/, /^another machine/])
      expect(await play('python3', ['-c', snippet('python', readme, 2)])).toMatch(said);
    expect(await play('python3', ['-c', snippet('python', readme, 3)])).toMatch(
      /^token \d+ runs an export\n$/,
    );
  });

  it.skipIf(!haveProgram('python3'))(
    'the samples for TLS connect with the permissions of the page',
    async () => {
      const pem = (name) => join(root, 'test/server/tls', `${name}.pem`);
      copyFileSync(pem('ca'), join(folder, 'ca.pem'));
      const [ci] = JSON.parse(snippet('json'));
      const secret = { PAWL_SERVER_TOKEN: 'the-token-of-this-test' };
      const auth = [{ ...ci, sha256: createHash('sha256').update(secret.PAWL_SERVER_TOKEN).digest('hex') }];
      const tls = { cert: readFileSync(pem('server'), 'utf8'), key: readFileSync(pem('server-key'), 'utf8') };
      await using secure = await serve({ engine, port: 0, auth, tls });
      const local = (program) => program.replace('https://locks.example:7295', secure.url);

      saveProgram(join(folder, 'tls.js'), local(documentedPrograms('deploy/server')[0]));
      expect(await play(process.execPath, ['--conditions=pawl-source', 'tls.js'], secret)).toMatch(
        /^token \d+\n$/,
      );
      const python = snippet('python', readFileSync(join(root, 'clients/python/README.md'), 'utf8'), 1);
      expect(await play('python3', ['-c', local(python)], secret)).toMatch(/^token \d+\n$/);
    },
  );

  it('a server accepts the sample auth file', async () => {
    const auth = JSON.parse(snippet('json'));
    await using _ = await serve({ engine, port: 0, auth });
  });
});
