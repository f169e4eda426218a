import { systemClock } from '../../runtime/clock.ts';
import type { Parsed } from '../options.ts';
import { EXIT } from '../output/exit-codes.ts';
import { isInUse, lockTable } from '../output/lock-table.ts';
import { print, widthOf } from '../output/terminal.ts';
import { printable, toJson } from '../output/text.ts';
import { withLockReader } from '../stores/lock-reader.ts';
import { printStoreName, storeName } from '../stores/store.ts';

/** Runs `pawl ls`: lists the locks in use. @returns the exit code. */
export async function ls({ options, positionals }: Parsed<'ls'>): Promise<number> {
  const [prefix = ''] = positionals;
  return withLockReader(options, async (reader) => {
    const states = (await reader.locks(prefix)).filter(isInUse);
    if (options.json) process.stdout.write(toJson(states));
    else if (states.length === 0) print(`${noLock(prefix, storeName(options))}\n`);
    else {
      const troubles = await reader.troubles(states.filter(({ holders }) => holders.length > 0));
      const lines = lockTable(states, {
        width: widthOf(process.stdout),
        nowMs: systemClock.wallMs(),
        troubles,
      });
      process.stdout.write(`${lines.join('\n')}\n`);
      printStoreName(options);
    }
    return EXIT.ok;
  });
}

/** The message if there is no lock to list. It names the store, since the user may have meant another store. */
function noLock(prefix: string, store: string): string {
  const which = prefix === '' ? 'No lock' : `No lock whose name begins with "${printable(prefix)}"`;
  return `${which} is in use in ${printable(store)}.`;
}
