/* `test/libraries/sqlite-lock-file.test.ts` shows what closing these files would do to a second SQLite library. */
import { readdirSync, renameSync, writeFileSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/index.ts';
import { newPath, open, put } from './sqlite-fixture.ts';

const UNUSABLE = { code: 'PAWL_STORE_UNUSABLE' };

function execute(path: string, sql: string): void {
  using db = new DatabaseSync(path);
  db.exec(sql);
}

describe.skipIf(process.platform === 'win32').each([
  [
    "another application's tables",
    (path) => execute(path, 'PRAGMA journal_mode = WAL; CREATE TABLE orders (id)'),
  ],
  ["another application's mark", (path) => execute(path, 'PRAGMA application_id = 7')],
  [
    'another encoding',
    (path) => execute(path, "PRAGMA encoding = 'UTF-16'; CREATE TABLE a (b); DROP TABLE a"),
  ],
  ['encrypted pages', (path) => writeFileSync(path, 'secret'.repeat(1000))],
])('a file with %s', (_, create) => {
  it("is rejected without being closed, and retries don't use up file descriptors", async () => {
    const path = newPath();
    create(path);
    const close = vi.spyOn(DatabaseSync.prototype, 'close');
    onTestFinished(() => close.mockRestore());
    await expect(connect(path)).rejects.toMatchObject(UNUSABLE);
    const before = readdirSync('/dev/fd').length;
    for (let i = 0; i < 30; i += 1)
      await expect(open(path, { readOnly: i % 2 === 0 })).rejects.toMatchObject({ code: expect.any(String) });
    expect(readdirSync('/dev/fd').length).toBeLessThan(before + 10);
    expect(close).not.toHaveBeenCalled();
  });

  it('leaves its path usable after it was moved away', async () => {
    const path = newPath();
    create(path);
    await expect(connect(path)).rejects.toMatchObject(UNUSABLE);
    renameSync(path, `${path}.old`);
    expect(await put(await open(path), 'key', 'value')).toBeGreaterThan(0n);
  });
});
