import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { assemble } from '../samples/assemble.ts';
import { saveProgram } from '../support/servers/server-tools.ts';

/** Fills a frame with the samples of a page, and imports the result. */
export async function importSample(frame: string, page: string, edit = (program: string) => program) {
  // The folder is inside the project, so that the sample finds the package `pawl`.
  const folder = await mkdtemp(join(import.meta.dirname, '../.snippets-'));
  const file = join(folder, 'sample.js');
  saveProgram(file, edit(assemble(frame, page)));
  return import(file).finally(() => rm(folder, { recursive: true }));
}

/**
 * Runs the manual's setup for `once` as it is printed, unless you pass `edit`.
 *
 * @returns its `store`, and the `oncePool` that the caller must close
 */
export async function separatePool(url: string, edit?: (program: string) => string) {
  const dialect = url.startsWith('mysql') ? 'mysql' : 'postgres';
  // The parameter hides the real `process`, so that concurrent tests can use different databases.
  const frame = `export function setUp(process) {
    // sample: ${dialect}OnceStore(oncePool)
    return { store, oncePool };
  }`;
  const { setUp } = await importSample(frame, 'docs/tasks/once.md', edit);
  return setUp({ env: { DATABASE_URL: url } });
}

export const SHORT_TIMEOUT_MS = 3000;

/** An `edit` for tests that wait for the pool's timeouts to expire. */
export function shortenTimeouts(program: string): string {
  expect(program.match(/60_000/g)).toHaveLength(2);
  return program.replaceAll('60_000', String(SHORT_TIMEOUT_MS));
}
