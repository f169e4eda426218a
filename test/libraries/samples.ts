import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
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
