/** What the dialog for a job says and does, for each of its five actions. */

import { byId, element } from './dom.js';
import { OUTCOMES } from './jobs.js';
import { ageText, authorText, countText, printable, tickText } from './text.js';
import { Trouble } from './trouble.js';

/** @import { Choices, Job, LockPage, PastTick, Verb } from './api.js' */

/**
 * @typedef {LockPage & { job: Job, choices: Choices }} Seen the page from which the user has opened the dialog
 *
 * @typedef {object} Calls
 * @property {(path: string, fields?: object) => Promise<{ job: Job }>} post
 * @property {() => Promise<LockPage>} read reads the job's page again
 *
 * @typedef {(job: Job | undefined) => string} Outcome says what came of an action, as far as that is still true of this job
 *
 * @typedef {object} JobAction
 * @property {string} label of the button that confirms it
 * @property {string} busyLabel
 * @property {string} name for a failure's message
 * @property {(job: Job) => string} effect says what will happen, given the job's latest state
 * @property {HTMLElement} [first] the field that gets the focus
 * @property {() => Promise<[Outcome, Job | undefined]>} perform also returns the job from the response
 */

/** How long a request waits if somebody first has to start an instance, in ms. */
const RESTART_WAIT_MS = 900_000;
const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000];

const reason = byId('operate-reason', HTMLInputElement);
const duration = byId('operate-for', HTMLSelectElement);
const tick = byId('operate-tick', HTMLSelectElement);

/** @type {Readonly<Record<Verb, (seen: Seen, calls: Calls) => JobAction>>} */
export const ACTIONS = { pause: pausing, resume: resuming, run: running, skip: skipping, remove: removing };

/**
 * @param {Seen} seen
 * @param {Calls} calls
 * @returns {JobAction}
 */
function pausing({ job, choices: { pauseId, pauseLengthsMs } }, { post }) {
  const isPaused = job.status === 'paused';
  reason.value = '';
  duration.replaceChildren(
    element('option', { value: '' }, 'Until somebody resumes it'),
    ...pauseLengthsMs.map((ms) => {
      const length = ms < DAY_MS ? countText(ms / HOUR_MS, 'hour') : countText(ms / DAY_MS, 'day');
      return element('option', { value: String(ms) }, `${length} from now`);
    }),
  );
  const ticks =
    job.schedule?.catchUpMs === undefined
      ? 'The ticks that fall into the pause are skipped.'
      : 'Its ticks add up, and all of them run after the pause.';
  const effect = isPaused
    ? `${pausedText(job)} If you give a reason, it replaces that name and reason.`
    : 'No tick starts on any instance, but a run in progress continues.';
  return {
    label: isPaused ? 'Extend the pause' : 'Pause the job',
    busyLabel: 'Pausing …',
    name: isPaused ? 'Extending the pause' : 'Pausing the job',
    effect: () => `${effect} ${ticks}`,
    first: duration,
    async perform() {
      const forMs = Number(duration.value) || undefined;
      const after = (await post('pause-job', { forMs, reason: reason.value.trim() || undefined, pauseId }))
        .job;
      const untilMs = after.pause?.untilMs;
      const text = `You have paused the job until ${untilMs === undefined ? 'somebody resumes it' : tickText(untilMs)}.`;
      const pause = JSON.stringify(after.pause);
      return [(now) => (now?.status === 'paused' && JSON.stringify(now.pause) === pause ? text : ''), after];
    },
  };
}

/** @param {Job} job */
function pausedText({ pause }) {
  const why = pause?.reason === undefined ? '' : `: “${printable(pause.reason)}”`;
  return `${authorText(pause?.by ?? '')} paused it${why}.`;
}

/**
 * @param {Seen} seen
 * @param {Calls} calls
 * @returns {JobAction}
 */
function resuming({ job, choices: { pauseId } }, { post }) {
  return {
    label: 'Resume the job',
    busyLabel: 'Resuming …',
    name: 'Resuming the job',
    effect: ({ words }) => `${pausedText(job)} ${words.owed === '' ? 'It owes no tick.' : words.outlook}`,
    async perform() {
      const after = (await post('resume-job', { pauseId })).job;
      const outlook = outlookFromNow();
      const text = 'You have resumed the job.';
      return [(now) => (now === undefined || now.status === 'paused' ? '' : text + outlook(now)), after];
    },
  };
}

/**
 * Returns a function that says what a job does about its backlog, until it has caught up. The response to an action has no words,
 * so those follow with the poll after it.
 *
 * @returns {(job: Partial<Job>) => string}
 */
function outlookFromNow() {
  let hasCaughtUp = false;
  return ({ status, words }) => {
    hasCaughtUp ||= words?.owed === '';
    if (status === 'stopped') return ' It stays stopped, because it is still too far behind.';
    return words === undefined || hasCaughtUp ? '' : ` ${words.outlook}`;
  };
}

/**
 * @param {Seen} seen
 * @param {Calls} calls
 * @returns {JobAction}
 */
function skipping({ job: { nextTickMs, cursor }, nowMs }, { post }) {
  // A tick that falls due while the dialog is open stays owed.
  const throughMs = Math.floor(nowMs);
  const range = `${nextTickMs === undefined ? '' : `from ${tickText(nextTickMs)} `}up to ${tickText(throughMs)}`;
  return {
    label: 'Skip the ticks',
    busyLabel: 'Skipping …',
    name: 'Skipping the ticks',
    effect: () =>
      `The job gives up its ticks ${range}. You can’t undo that, but you can still run them by hand.`,
    async perform() {
      const after = (await post('skip-job', { throughMs })).job;
      const doneMs = after.cursor?.doneMs ?? 0;
      const text =
        doneMs === cursor?.doneMs
          ? 'The job owed no such tick, so nothing was changed.'
          : `The job no longer owes its ticks up to ${tickText(doneMs)}.`;
      const outlook = outlookFromNow();
      return [(now) => (now === undefined ? '' : text + outlook(now)), after];
    },
  };
}

/**
 * @param {Seen} seen
 * @param {Calls} calls
 * @returns {JobAction}
 */
function removing({ job }, { post, read }) {
  return {
    label: 'Remove the job',
    busyLabel: 'Removing …',
    name: 'Removing the job',
    effect: ({ words }) =>
      `This deletes the job with its history${words.owed === '' ? '' : ', and drops the ticks that it owes'}. You can’t undo that. First make sure that no instance has the job any more. Otherwise it comes back, and can repeat a tick that it has completed.`,
    async perform() {
      const { job: latest = job } = await read();
      if (latest.lastRun?.startMs !== job.lastRun?.startMs)
        throw new Trouble(409, 'The job has run since you opened the dialog, so an instance still has it.');
      await post('reset-job');
      const back = 'You have removed the job, but an instance still has it, so it has come back.';
      return [(now) => (now === undefined ? 'You have removed the job.' : back), undefined];
    },
  };
}

/**
 * @param {Seen} seen
 * @param {Calls} calls
 * @returns {JobAction}
 */
function running({ job: { status, schedule, lastRun }, choices, history = [] }, { post, read }) {
  const isOwed = choices.ticks[0]?.outcome === 'owed';
  tick.replaceChildren(
    ...choices.ticks.map(({ tickMs, outcome }) => {
      const when = tickMs === undefined ? 'The latest tick that is due' : tickText(tickMs);
      const note = outcome === 'owed' ? outcome : OUTCOMES[outcome];
      return element('option', { value: String(tickMs ?? '') }, `${when} (${note})`);
    }),
  );
  // A pause may have skipped later ticks since the one that the advice is about.
  const failed = choices.ticks.findIndex(({ tickMs }) => status === 'failed' && tickMs === lastRun?.tickMs);
  if (lastRun?.outcome !== 'succeeded' && failed > 0) tick.selectedIndex = failed;
  // With the same id, a second attempt starts no second run. `randomUUID` needs HTTPS.
  const id = crypto.getRandomValues(new Uint32Array(3)).join('-');
  const limit =
    schedule?.maxLateMs === undefined
      ? ''
      : ` Its maxLateMs of ${ageText(schedule.maxLateMs)} suggests that a late run can do harm.`;
  const restart = choices.asleep
    ? ' The job has no pollMs, so its instances sleep until the next tick. To start the run sooner, you have to restart one of them.'
    : '';
  const owedEffect =
    status === 'late'
      ? 'The job owes this tick, so the next instance that starts will run it. If none is running, you have to start one.'
      : 'An instance starts the tick that the job owes, without waiting for its next attempt.';
  return {
    label: 'Run the tick',
    busyLabel: 'Asking …',
    name: 'Asking for the run',
    effect: () =>
      isOwed
        ? owedEffect
        : `An instance calls the job once more for this tick. Whatever the earlier run did, such as sending emails, can happen twice.${limit}${restart}`,
    first: tick,
    async perform() {
      const tickMs = tick.value === '' ? undefined : Number(tick.value);
      const request = `${id}-${tick.value}`;
      // The job may have run this tick while the dialog was open, and the call would then repeat work that the user thinks is missing.
      const now = await read();
      const newRun = now.job?.lastRun?.startMs === lastRun?.startMs ? undefined : now.job?.lastRun;
      if (hasRunSince(tickMs ?? newRun?.tickMs, history, now, request))
        throw new Trouble(
          409,
          'This tick has run since you opened the dialog. Close it, and look at that run first.',
        );
      const waitMs = (now.choices ?? choices).asleep ? RESTART_WAIT_MS : undefined;
      const after = (await post('run-job', { tickMs, waitMs, request })).job;
      // Once the request has been taken or has expired, the job's card says so.
      return [(job) => (job?.request?.id === request ? requestText(job.request) : ''), after];
    },
  };
}

/** @param {import('./api.js').RunRequest} request */
function requestText({ tickMs, asleep, atMs, untilMs }) {
  const which = tickMs === undefined ? '' : ` of the tick ${tickText(tickMs)}`;
  const restart = asleep ? ' Restart one instance to start it before the next tick.' : '';
  return `You have asked for a run${which}.${restart} The request expires after ${ageText(untilMs - atMs)}.`;
}

/**
 * Further attempts at a tick that the job still owes don't count, and neither does the run of this dialog's own request.
 *
 * @param {number | undefined} tickMs
 * @param {readonly PastTick[]} seen the history that the user saw
 * @param {LockPage} now
 * @param {string} requestId
 */
function hasRunSince(tickMs, seen, { job, history = [] }, requestId) {
  /** @param {readonly PastTick[]} ticks */
  const latestIn = (ticks) => ticks.find((each) => each.tickMs === tickMs && each.untilMs === undefined);
  const [before, latest] = [latestIn(seen), latestIn(history)];
  if (job?.nextTickMs === tickMs || latest === undefined || latest.request?.id === requestId) return false;
  return latest.startMs !== before?.startMs || latest.outcome !== before.outcome;
}
