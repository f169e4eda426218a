import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, onTestFinished } from 'vitest';
import { PostgresDatabase } from '../engines/postgres-database.ts';
import { running } from '../server/setup.ts';
import { waitsAndEnds } from './forgetful.ts';

const STORES: Readonly<Record<string, () => Promise<string>>> = {
  sqlite: async () => {
    const folder = mkdtempSync(join(tmpdir(), 'pawl-forgotten-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    return join(folder, 'locks.db');
  },
  postgres: async () => {
    const database = new PostgresDatabase();
    await database.create();
    return database.url;
  },
  'a server': async () => (await running()).server.url,
};

describe('a program that forgets to close its client waits for its lock, and then ends', () => {
  it.each([
    ['sqlite', undefined],
    ['postgres', 'pg'],
    ['a server', undefined],
  ])(
    '%s, with a client of its own: %s',
    async (store, own) => waitsAndEnds((await STORES[store]?.()) ?? '', own),
    60_000,
  );
});
