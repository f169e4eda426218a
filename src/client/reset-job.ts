import { checkOptions } from '../errors/unknown-option.ts';
import type { ClientContext } from '../leases/context.ts';
import type { Instant } from '../objects/instant.ts';
import { checkName } from '../protocol/arguments.ts';
import { tickOf } from '../protocol/ticks.ts';

/** Options for `resetJob`. */
export interface ResetSettings {
  /** The tick that counts as the last one done. Default: none, so the job runs for whichever tick comes next. */
  readonly doneTick?: Instant | number | undefined;
}

/** See `Pawl.resetJob`. */
export async function resetJob(
  { service, clock }: Pick<ClientContext, 'service' | 'clock'>,
  name: string,
  settings: ResetSettings,
): Promise<{ readonly previousTickMs: number | undefined }> {
  checkName(name);
  checkOptions(settings, { doneTick: 1 });
  const { doneTick } = settings;
  const doneTickMs = doneTick === undefined ? undefined : tickOf('doneTick', doneTick, clock.wallMs());
  // Don't retry, because a second reset could undo a tick that an instance has run since the first.
  const { previousTickMs } = await service.ask({ method: 'resetJob', name, doneTickMs });
  return { previousTickMs };
}
