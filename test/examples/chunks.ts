import { readFileSync } from 'node:fs';

/** The source files that a file of `dist` was made from, such as `src/core/decide.ts`. The bundler names each in a comment. */
export function modulesIn(file: string): string[] {
  return readFileSync(file, 'utf8').match(/(?<=^\/\/ )\S+\.ts$/gm) ?? [];
}
