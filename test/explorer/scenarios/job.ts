/** The checks of the job scenarios. A tick must not run twice (J1), or be lost without anybody being told (J2). */
import { isPawlError } from '../../../src/errors/index.ts';
import type { Call, TickGrant } from '../checks.ts';
import type { Exception } from '../exceptions.ts';
import type { User } from '../user.ts';
import type { World } from '../world.ts';

/** The tick that the scenarios are about. */
export const TICK_MS = 1_767_225_600_000;
export const PREVIOUS_TICK_MS = TICK_MS - 60_000;
export const NEXT_TICK_MS = TICK_MS + 60_000;

const JOB_FAILURE = new Error('The job has failed.');

/** What a call for {@link TICK_MS} was told. */
interface Told {
  readonly call: Call;
  readonly outcome: string;
  readonly laterTickMs: number | undefined;
  /** Whether the scenario has replaced the label by which the checks recognize the call in the store. */
  readonly sharesLabels: boolean;
}

/** Records the runs of the job x, and what each call is told. */
export class Job {
  readonly #world: World;
  readonly #options;
  readonly #runs: { readonly user: User; readonly tickMs: number; isComplete: boolean }[] = [];
  readonly #told: Told[] = [];
  #hasSucceeded = false;

  /** @param options those of `oncePer` for all calls, and `failsFirst` to make the first run throw */
  constructor(world: World, options = {}) {
    this.#world = world;
    this.#options = options;
    world.atEnd(() => {
      for (const told of this.#told) this.#checkAlarm(told);
      this.#checkLoss();
    });
  }

  /** @param options those of `oncePer` for this call, and its `tickMs` */
  readonly call = (user: User, options = {}): Promise<void> => {
    const { checks } = this.#world;
    const { tickMs = TICK_MS, failsFirst, ...settings } = { ...this.#options, ...options };
    const run = { user, tickMs, isComplete: false };
    const job = async (lease) => {
      const earlier = this.#runs.find(
        (each) => each.tickMs >= tickMs && (each.isComplete || !settings.takeOver),
      );
      if (earlier !== undefined) checks.fail(`J1: ${user.name} runs the tick after ${earlier.user.name}`);
      this.#runs.push(run);
      await user.work(lease, 500);
      if (failsFirst && this.#runs.length === 1) throw JOB_FAILURE;
      this.#hasSucceeded ||= !lease.signal.aborted;
    };
    // With `takeOver`, a run only rules out another once the store has confirmed its release.
    let isReleased = false;
    user.pawl.on('released', () => (isReleased = true));
    return checks.call(user.process, async (owner) => {
      let laterTickMs: number | undefined;
      const outcome = await user.pawl.oncePer('x', tickMs, job, { owner, ...settings }).then((result) => {
        laterTickMs = result.laterTickMs;
        return result.ran ? 'ran' : result.because;
      }, outcomeOf);
      run.isComplete = outcome === 'ran' && isReleased;
      user.note(`is told "${outcome}"`);
      if (settings.takeOver && outcome === 'done' && !this.#hasSucceeded)
        checks.fail(`J1: ${user.name} is told "done", although no run has succeeded`);
      if (tickMs === TICK_MS)
        this.#told.push({
          call: checks.callOf(owner),
          outcome,
          laterTickMs,
          sharesLabels: 'owner' in settings,
        });
    });
  };

  get #hasRun(): boolean {
    return this.#runs.some(({ tickMs }) => tickMs === TICK_MS);
  }

  /** Whether a call with shared labels, which the checks can't name, was granted the previous tick and never ran it. */
  get #hasTwinLostPreviousTick(): boolean {
    const grant = this.#world.checks.lastGrants.get(PREVIOUS_TICK_MS);
    const hasRun = this.#runs.some(({ tickMs }) => tickMs === PREVIOUS_TICK_MS);
    return grant !== undefined && grant.call === undefined && !grant.isUndone && !hasRun;
  }

  /** Checks that a call doesn't raise a false alarm. */
  #checkAlarm({ call, outcome, sharesLabels }: Told): void {
    const { checks } = this.#world;
    // A call that has used up the tick has to throw, whether or not it can read the record.
    const grant = checks.lastGrants.get(TICK_MS);
    const wasGranted = grant !== undefined && (grant.call ? grant.call === call : sharesLabels);
    if (wasGranted && !grant.isUndone && !this.#hasRun) return;
    // A late cancel can still reopen the tick for someone else.
    const hasLostOwn = ['lost', 'unreadable'].includes(outcome) && call.hasHadTick && call.hasExpired;
    if (hasLostOwn && checks.excuses('a call throws if its own grant has expired', call)) return;
    if (
      outcome === 'unreadable' &&
      !checks.excuses("an instance throws if it can't read the job's record", call)
    )
      checks.fail("J2: an instance says that it can't read the job's record, although no call has failed");
    if (outcome !== 'lost' || !this.#hasRun) return;
    if (
      sharesLabels &&
      this.#hasTwinLostPreviousTick &&
      checks.excuses('a call can take the lost grant of another with its labels for its own', call)
    )
      return;
    const hasTwin = sharesLabels && this.#told.some((other) => other.sharesLabels && other.call !== call);
    if (!(hasTwin && checks.excuses('identical labels can cause a false alarm', call)))
      checks.fail('J2: the tick has run, but an instance is told that it is lost');
  }

  /** If the tick counts as done but hasn't run, the others can't know that. So it is the call that used it up that must be told. */
  #checkLoss(): void {
    const { checks } = this.#world;
    if (this.#hasRun || !this.#told.some(({ outcome }) => outcome === 'done')) return;
    const grant = checks.lastGrants.get(TICK_MS);
    if (grant === undefined) {
      checks.fail('J2: a call is told "done", although the tick was never granted');
      return;
    }
    const suspects = this.#told.filter(({ call, sharesLabels }) =>
      grant.call ? call === grant.call : sharesLabels,
    );
    for (const told of suspects) {
      const exception = exceptionFor(told, grant);
      if (exception !== undefined && checks.excuses(exception, told.call)) return;
    }
    const [{ call, outcome }] = suspects;
    checks.fail(`J2: ${call.process.name} uses up the tick without running it, and is told "${outcome}"`);
  }
}

/** The exception that could allow this call not to run the tick that it was granted. */
function exceptionFor({ call, outcome, laterTickMs }: Told, grant: TickGrant): Exception | undefined {
  // A grant that has expired leaves an incident, which the call must find. One that it has canceled leaves none.
  if (laterTickMs !== undefined && grant.isUndone) return 'a later tick can overtake one that has reopened';
  if (outcome === 'done') return undefined;
  if (['lost', 'unreadable', 'unknown'].includes(outcome))
    return 'a tick can be lost if its caller is told so';
  if (outcome === 'PAWL_REQUEST_FINISHED') return 'a force-release can use up a tick before it runs';
  if (grant.isUndone) return 'an instance can skip a tick before it reopens';
  // A client that is still running once the fault is over has time to find the late request, and to reopen its tick.
  if (call.hasArrivedLate && grant.wasDuringFault && outcome !== 'PAWL_CLOSED')
    return 'a late acquire can use up a tick while its session closes';
  if (call.hasExpired) return 'a fault that outlasts the TTL can lose a tick';
  return undefined;
}

function outcomeOf(error: unknown): string {
  if (error === JOB_FAILURE) return 'failed';
  if (!isPawlError(error)) throw error;
  if (error.message.includes('could not read')) return 'unreadable';
  if (error.message.includes('counts as done')) return 'lost';
  return error.outcome === 'indefinite' && error.code !== 'PAWL_LEASE_LOST' ? 'unknown' : error.code;
}
