import { EXIT } from './exit-codes.ts';
import type { Parsed } from './options.ts';
import { withStore } from './store.ts';
import { toJson } from './text.ts';

/**
 * Runs `pawl token-floor`: makes all later tokens higher than a given number. Users need this after they restore an old backup.
 *
 * @returns the exit code.
 */
export async function tokenFloor({ options }: Parsed<'token-floor'>): Promise<number> {
  const { 'at-least': floor, json, db } = options;
  return withStore(db, async (_pawl, engine) => {
    const before = await engine.raiseVersion(floor);
    const raised = before <= floor;
    const text = raised
      ? `Raised from ${before}: every later token is higher than ${floor}.\n`
      : `Nothing to raise: later tokens are higher than ${before} already.\n`;
    process.stdout.write(json ? toJson({ before, above: raised ? floor : before }) : text);
    return EXIT.ok;
  });
}
