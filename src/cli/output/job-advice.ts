import type { JobState } from '../../core/jobs/state.ts';
import { tickText } from '../../core/jobs/ticks.ts';
import { advisedStep } from '../../node/job-step.ts';
import { adviceFor } from '../../node/job-words.ts';
import { systemClock } from '../../runtime/clock.ts';
import type { Place } from '../stores/store.ts';
import { commandLines } from './command-line.ts';
import { widthOf, wrap } from './terminal.ts';

const COMMANDS = {
  run: ['run-job', 'To run it now:'],
  skip: ['skip-job', 'To skip them:'],
  remove: ['reset-job', 'To remove it:'],
  resume: ['resume-job', 'To resume it:'],
} as const;
const OLD_FORMAT = "Pawl 0.12.0 or earlier has last written it, so use your application's own pawl for that.";

/**
 * Says what to do about a job, with the command that does it.
 *
 * @returns whole lines for standard output, or `''` if there is nothing to do
 */
export function adviceText(job: JobState, place: Place, prefix = ''): string {
  const advice = adviceFor(job);
  if (advice === undefined) return '';
  const sentences = (...more: string[]) =>
    wrap(`${prefix}${[advice, ...more].join(' ')}\n`, widthOf(process.stdout));
  const step = advisedStep(job, systemClock.wallMs());
  if (step === undefined) return sentences();
  const { verb, tickMs, asleep } = step;
  // Only the operator knows whether `--upgrade` is safe.
  if (job.oldFormat && verb !== 'remove') return sentences(OLD_FORMAT);
  const [command, purpose] = COMMANDS[verb];
  const flags = [
    ...(tickMs === undefined ? [] : ['--tick', tickText(tickMs)]),
    ...(asleep ? ['--wait', '15m'] : []),
  ];
  return sentences(purpose) + commandLines(command, job.name, flags, place);
}
