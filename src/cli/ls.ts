import { systemClock } from '../clock.ts';
import type { LockState } from '../protocol/service.ts';
import { EXIT } from './exit-codes.ts';
import { lockTable } from './lock-table.ts';
import type { Parsed } from './options.ts';
import { storeName, withPawl } from './store.ts';
import { print, widthOf } from './terminal.ts';
import { printable, toJson } from './text.ts';

/** Runs `pawl ls`: lists the locks in use. @returns the exit code. */
export async function ls({ options, positionals }: Parsed<'ls'>): Promise<number> {
  const [prefix = ''] = positionals;
  return withPawl(options, async (pawl) => {
    const states: LockState[] = [];
    for await (const state of pawl.list(prefix)) states.push(state);
    if (options.json) process.stdout.write(toJson(states));
    else if (states.length === 0) print(`${noLock(prefix, storeName(options))}\n`);
    else {
      const lines = lockTable(states, { width: widthOf(process.stdout), nowMs: systemClock.wallMs() });
      process.stdout.write(`${lines.join('\n')}\n`);
    }
    return EXIT.ok;
  });
}

/** The message if there is no lock to list. It names the store, since the user may have meant another store. */
function noLock(prefix: string, store: string): string {
  const which = prefix === '' ? 'No lock' : `No lock whose name begins with "${printable(prefix)}"`;
  return `${which} is in use in ${printable(store)}.`;
}
