import type { Pawl } from '../../client/pawl.ts';
import { JobRefusedError } from '../../errors/index.ts';
import { lockNamed } from '../arguments/copied-name.ts';

/**
 * Finds the job that an operator has named. The command may be newer than the application, as with `npx pawl`, and then its write
 * would stop the job for good.
 *
 * @throws JobRefusedError if the job has an older format, unless the operator has passed `--upgrade`
 */
export async function jobToChange(pawl: Pawl, typed = '', upgrades: boolean): Promise<string> {
  const name = await lockNamed(typed, (each) => pawl.inspect(each));
  if (upgrades || !(await pawl.inspect(name)).job?.oldFormat) return name;
  throw new JobRefusedError(
    name,
    "was last written by Pawl 0.12.0 or earlier, which couldn't run it after this command. Use your application's own pawl, or add --upgrade if its instances have this release.",
  );
}
