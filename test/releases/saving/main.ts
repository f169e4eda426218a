/** `npm run release:save -- [RECIPE or LAYOUT]...`: writes the saved stores again, with packages built from git's history. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import * as zookeeper from '../dumps/zookeeper.ts';
import { COMMITS, type Layout } from '../layouts.ts';
import { DUMPS, savedFile } from '../saved.ts';
import type { Kind, Store } from '../stores.ts';
import { startStore } from '../test-stores.ts';
import { casesOf, RECIPES } from './recipes.ts';

const WRITER = fileURLToPath(new URL('writer.ts', import.meta.url));
const chosen = process.argv.slice(2);
const unknown = chosen.filter((name) => !(name in RECIPES || name in COMMITS));
if (unknown.length > 0) throw new Error(`There is no recipe or layout called ${unknown.join(' or ')}.`);

const packages = mkdtempSync(join(tmpdir(), 'pawl-packages-'));
try {
  for (const recipe of Object.keys(RECIPES)) {
    for (const { layout, kind } of casesOf(recipe))
      if (chosen.length === 0 || chosen.includes(recipe) || chosen.includes(layout))
        await save(recipe, layout, kind);
  }
} finally {
  rmSync(packages, { recursive: true });
}

async function save(recipe: string, layout: Layout, kind?: Kind): Promise<void> {
  let serverFolder: string;
  await using store =
    kind &&
    (await startStore(kind, (server) => {
      serverFolder = server?.folder;
    }));
  const saved = { facts: await write(recipe, layout, store) };
  if (kind === 'zookeeper') saved.dump = zookeeper.dump(serverFolder);
  else if (store && (kind !== 'sqlite' || existsSync(store.address)))
    saved.dump = await DUMPS[kind].dump(store.address);
  if (store && existsSync(store.dataFile)) saved.data = DUMPS.sqlite.dump(store.dataFile);
  const file = savedFile(recipe, layout, kind);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, gzipSync(JSON.stringify(saved), { level: 9 }));
  console.log(`Saved ${file}`);
}

function write(recipe: string, layout: Layout, store?: Store): Promise<unknown> {
  const args = [WRITER, JSON.stringify({ packages, recipe, layout, store })];
  return new Promise((resolve, reject) => {
    execFile(process.execPath, args, { timeout: 600_000 }, (error, output) =>
      error?.signal === 'SIGKILL' ? resolve(JSON.parse(output)) : reject(error),
    );
  });
}
