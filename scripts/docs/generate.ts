/** `npm run docs`: writes the generated pages, and the generated blocks of the other pages. */

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { helpText } from '../../src/cli/arguments/help.ts';
import { ROOT, withEntryPoints } from '../declarations.ts';
import { Api } from './api-items.ts';
import { ApiPage, apiIndex, fileOf } from './api-pages.ts';
import { fill } from './markdown.ts';
import * as protocol from './protocol.ts';
import { serverVersions } from './servers.ts';
import * as tables from './tables.ts';

export const API_FOLDER = 'docs/reference/api';

/** @returns the text that each page should have, by its path, and the public names that have no docstring. */
export async function generate(): Promise<{ pages: Map<string, string>; undocumented: string[] }> {
  const pages = new Map([['docs/reference/cli.md', helpText(undefined, true)]]);
  const undocumented = withEntryPoints((entryPoints) => {
    const api = new Api(entryPoints);
    for (const entry of api.exports.keys())
      pages.set(`${API_FOLDER}/${fileOf(entry)}`, new ApiPage(api, entry).text());
    pages.set(`${API_FOLDER}/README.md`, apiIndex(api));
    return api.undocumented();
  });
  const blocks = {
    'reference/compatibility': { node: tables.nodeVersions(), servers: serverVersions() },
    'internals/testing': { libraries: tables.libraryVersions() },
    'reference/configuration': { keys: tables.configKeys() },
    'reference/limits': {
      fixed: tables.fixedLimits(),
      capacities: tables.serverLimits('CAPACITIES'),
      timeouts: tables.serverLimits('TIMEOUTS'),
    },
    'reference/metrics': { server: await tables.serverMetrics(), client: await tables.clientMetrics() },
    'internals/protocol': {
      methods: protocol.methods(),
      events: protocol.eventShapes(),
      codes: protocol.closeCodes(),
    },
  };
  for (const [name, own] of Object.entries(blocks)) {
    const path = `docs/${name}.md`;
    pages.set(path, fill(readFileSync(join(ROOT, path), 'utf8'), own));
  }
  return { pages, undocumented };
}

if (import.meta.main) {
  const { pages, undocumented } = await generate();
  rmSync(join(ROOT, API_FOLDER), { recursive: true, force: true });
  mkdirSync(join(ROOT, API_FOLDER));
  for (const [path, text] of pages) writeFileSync(join(ROOT, path), text);
  for (const name of undocumented) console.warn(`No docstring: ${name}`);
}
