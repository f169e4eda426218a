import { spawn } from 'node:child_process';
import { once as event } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { PREVIOUS, ROOT } from '../releases/release.ts';
import { havePackage, works } from '../support/servers/server-tools.ts';

const page = readFileSync(join(ROOT, 'docs/monitoring.md'), 'utf8');
const scripts = [...page.matchAll(/^```bash\n(.*?)^```/gms)].map(([, script]) => script);

/** A folder with a database file and a file that is no database, and a function that runs a script of the page on either. */
function checking(command: string) {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-checks-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [path, broken] = [join(folder, 'app.db'), join(folder, 'broken.db')];
  writeFileSync(broken, 'This is not a database. '.repeat(100));
  async function check(database = path) {
    const PATH = [join(ROOT, 'node_modules/.bin'), process.env.PATH].join(delimiter);
    const env = { ...process.env, PATH, PAWL_DB: database };
    const child = spawn('sh', ['-c', scripts.find((script) => script.includes(command))], { env });
    const [stderr, [status]] = await Promise.all([text(child.stderr), event(child, 'exit')]);
    return status === 0 ? 'ok' : stderr;
  }
  return { path, broken, check };
}

describe.skipIf(!havePackage('jq', () => works('jq', ['--version'])))('docs/monitoring.md', () => {
  it('its check of an election only passes while somebody leads', { timeout: 120_000 }, async () => {
    const { path, broken, check } = checking('pawl inspect');
    for (const open of [connect, (await PREVIOUS.load('pawl')).connect]) {
      const pawl = await open(path);
      expect(await pawl.elect('outbox', { ttlMs: 120_000 }, () => check())).toBe('ok');
      await pawl.close();
      expect(await check()).toContain('has no leader');
    }
    expect(await check(broken)).toContain('the check failed');
  });
});
