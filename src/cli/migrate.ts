import { EXIT } from './exit-codes.ts';
import type { Parsed } from './options.ts';
import { withStore } from './store.ts';
import { toJson } from './text.ts';

/** Runs `pawl migrate`: creates the tables of a store, or updates them to this version. @returns the exit code. */
export async function migrate({ options }: Parsed<'migrate'>): Promise<number> {
  return withStore(options.db, async (_pawl, engine) => {
    // Some stores create their tables only when they are first used. So read an entry.
    await engine.read({ keys: ['lock/'], ranges: [] });
    const { engine: name } = engine.guarantees;
    process.stdout.write(
      options.json ? toJson({ engine: name, ready: true }) : `The ${name} store is ready.\n`,
    );
    return EXIT.ok;
  });
}
