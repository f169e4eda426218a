import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createPawl } from '../../src/index.ts';

describe.each([
  ['app_production', 'PAWL_INVALID_ARGUMENT'],
  ['redis://127.0.0.1:1?prefix=staging', 'PAWL_INVALID_ARGUMENT'],
  ['./missing-folder/locks.db', 'PAWL_STORE_UNUSABLE'],
])('a lazy client for %s', (where, code) => {
  it('C5, C7: fails for good, even with failOpen, and logs one error', async () => {
    const entries = [];
    await using pawl = createPawl(where, { log: (entry) => entries.push(entry) });
    const flight = { read: () => undefined, compute: () => 'computed', failOpen: true };
    await expect(pawl.singleFlight('a', flight)).rejects.toMatchObject({ code, retryable: false });
    await expect(pawl.oncePer('a', { everyMs: 60_000 }, () => {})).rejects.toMatchObject({ code });
    expect(entries).toMatchObject([{ level: 'error', event: 'storeUnavailable', code }]);
  });
});

it('S2: createPawl rejects a relative path once the working directory has changed, and accepts an absolute one', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-chdir-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const script = `
    import { mkdirSync } from 'node:fs';
    import { resolve } from 'node:path';
    import { createPawl } from '${new URL('../../src/index.ts', import.meta.url)}';
    const clients = [createPawl('locks.db'), createPawl(resolve('locks.db'))];
    mkdirSync('other');
    process.chdir('other');
    for (const pawl of clients) {
      console.log(await pawl.withLock('a', () => 'locked').catch((error) => error.message));
      await pawl.close();
    }`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], {
    cwd: folder,
  });
  expect(stdout).toMatch(/^createPawl got a relative path.*\nlocked\n$/);
});
