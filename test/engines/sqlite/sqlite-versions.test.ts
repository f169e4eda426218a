import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it, onTestFinished } from 'vitest';
import { sqliteFindings } from '../../../src/engines/sqlite/findings.ts';
import { sqliteEngine } from '../../../src/engines/sqlite/index.ts';

/** The warnings about a lock file, if SQLite reports this version. */
async function warningsIn(version: string) {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'locks.db');
  await (await sqliteEngine({ path })).close();
  using db = new DatabaseSync(path);
  db.function('sqlite_version', () => version);
  return sqliteFindings(db, path, Date.now()).filter(({ warning }) => warning !== null);
}

it.each(['3.7.0', '3.44.5', '3.45.9', '3.50.4', '3.50.6', '3.51.0', '3.51.2'])(
  'S9: warns that SQLite %s can corrupt the file, and says how to upgrade',
  async (version) => {
    expect(await warningsIn(version)).toEqual([
      {
        setting: `SQLite ${version}`,
        warning: expect.stringMatching(/corrupt.*3\.51\.3.*Node 26/),
      },
    ]);
  },
);

it.each(['3.44.6', '3.50.7', '3.51.3', '3.51.10', '3.52.0', '3.100.0', '4.0.0'])(
  "doesn't warn about SQLite %s",
  async (version) => {
    expect(await warningsIn(version)).toEqual([]);
  },
);
