/** Plants defects in the sources while Node loads them, to check that the simulation or the explorer finds them. */
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';

export interface Mutation {
  readonly defect: string;
  /** The file, relative to `src`. */
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

const urlOf = ({ file }: Mutation) => new URL(`../../src/${file}`, import.meta.url);

/** The file with its defect. @throws Error if the code to replace is no longer there. */
export function mutated(mutation: Mutation, text = readFileSync(urlOf(mutation), 'utf8')): string {
  const { defect, file, from, to } = mutation;
  if (!text.includes(from)) throw new Error(`The code for the defect "${defect}" is no longer in ${file}.`);
  return text.replace(from, () => to);
}

/**
 * Plants the defects with these descriptions, for as long as the process runs. A file that is already loaded stays as it is, so
 * call this before anything imports `src`.
 */
export function plant(defects: readonly string[], known: readonly Mutation[]): void {
  for (const defect of defects) {
    const mutation = known.find((each) => each.defect === defect);
    if (mutation === undefined) throw new Error(`No mutant is described as "${defect}".`);
    const { href } = urlOf(mutation);
    registerHooks({
      load(url, context, next) {
        const loaded = next(url, context);
        return url === href ? { ...loaded, source: mutated(mutation, String(loaded.source)) } : loaded;
      },
    });
  }
}
