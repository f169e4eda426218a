import { lockNamed } from '../arguments/copied-name.ts';
import type { Parsed } from '../options.ts';
import { EXIT } from '../output/exit-codes.ts';
import { print } from '../output/terminal.ts';
import { printable, toJson } from '../output/text.ts';
import { withPawl } from '../stores/store.ts';

/** Runs `pawl request-finish`: asks the holders of a lock to finish. @returns the exit code. */
export async function requestFinish({ options, positionals }: Parsed<'request-finish'>): Promise<number> {
  const { token, slot, json } = options;
  return withPawl(options, async (pawl) => {
    const name = await lockNamed(positionals[0] ?? '', (each) => pawl.inspect(each));
    const asked = await pawl.requestFinish(name, { token, slot });
    const lock = `the lock "${printable(name)}"`;
    if (json) process.stdout.write(toJson({ name, asked }));
    else if (asked === 0)
      print(`Nobody holds ${lock}${token === undefined ? '' : ` with token ${token}`}.\n`);
    else print(`Asked ${asked === 1 ? 'the holder' : `${asked} holders`} of ${lock} to finish.\n`);
    return EXIT.ok;
  });
}
