/** The dialog in which a user pauses a job, resumes it, runs one of its ticks, or skips those that it owes. */

import { ActionDialog, reasonProblem, showAuthor } from './action-dialog.js';
import { byId, element, setText } from './dom.js';
import { OUTCOMES } from './jobs.js';
import { ageText, authorText, printable, tickText, titleText } from './text.js';
import { Trouble } from './trouble.js';

/** @import { Action } from './action-dialog.js' */
/** @import { Job, LockPage, PastTick } from './api.js' */
/** @import { Server } from './server.js' */

/**
 * What the dialog says and does for one job. `post` sends a call with the names of the job and the user.
 *
 * @typedef {Omit<Action, 'onDone'> & { effect: string, first?: HTMLElement }} JobAction
 * @typedef {(path: string, fields?: object) => Promise<{ job: Job }>} Post
 */

/** How long a request waits for the restart of an instance, if the job may be asleep. */
const ASLEEP_WAIT_MS = 900_000;

const dialog = new ActionDialog('operate');
const by = byId('operate-by', HTMLInputElement);
const reason = byId('operate-reason', HTMLInputElement);
const duration = byId('operate-for', HTMLSelectElement);
const tick = byId('operate-tick', HTMLSelectElement);
reason.addEventListener('input', () => dialog.reject(reason, reasonProblem(reason.value)));

/**
 * @param {Server} server
 * @param {LockPage} page what the user sees
 * @param {string | undefined} kind `pause`, `resume`, `run` or `skip`
 * @param {(outcome: string) => void} onDone
 */
export function openJobDialog(server, page, kind, onDone) {
  const { job, you } = page;
  if (job === undefined) return;
  /** @type {Post} */
  const post = (path, fields) =>
    server.post(`v1/lock/${path}`, { name: job.name, by: by.value.trim(), ...fields });
  const { effect, first, ...action } =
    kind === 'pause'
      ? pausing(job, post)
      : kind === 'resume'
        ? resuming(job, post, server)
        : kind === 'skip'
          ? skipping(job, page, post)
          : running(job, page, post, server);
  setText(byId('operate-title', HTMLElement), action.label);
  setText(byId('operate-job', HTMLElement), titleText(job.name));
  setText(byId('operate-effect', HTMLElement), effect);
  for (const [each, isShown] of Object.entries({
    pause: kind === 'pause',
    run: kind === 'run',
    upgrade: job.oldFormat,
  })) {
    const fields = byId(`operate-${each}`, HTMLFieldSetElement);
    fields.hidden = !isShown;
    fields.disabled = !isShown;
  }
  byId('operate-upgraded', HTMLInputElement).checked = false;
  showAuthor(by, you ?? '');
  dialog.open({ ...action, onDone }, first);
}

/**
 * @param {Job} job
 * @param {Post} post
 * @returns {JobAction}
 */
function pausing({ schedule }, post) {
  reason.value = '';
  duration.selectedIndex = 0;
  dialog.reject(reason, '');
  const ticks =
    schedule?.catchUpMs === undefined
      ? 'The ticks that fall into the pause are skipped.'
      : 'Its ticks add up, and all of them run after the pause.';
  return {
    label: 'Pause the job',
    busyLabel: 'Pausing …',
    name: 'Pausing the job',
    effect: `No tick starts on any instance, but a run in progress continues. ${ticks}`,
    first: duration,
    async perform() {
      await post('pause-job', { forMs: Number(duration.value) || undefined, reason: reason.value.trim() });
      return 'You have paused the job.';
    },
  };
}

/**
 * @param {Job} job
 * @param {Post} post
 * @param {Server} server
 * @returns {JobAction}
 */
function resuming(job, post, server) {
  const { name, pause, words } = job;
  const why = pause?.reason === undefined ? '' : `: “${printable(pause.reason)}”`;
  const outlook = words.owed === '' ? 'It owes no tick.' : words.outlook;
  return {
    label: 'Resume the job',
    busyLabel: 'Resuming …',
    name: 'Resuming the job',
    effect: `${authorText(pause?.by ?? '')} paused it${why}. ${outlook}`,
    async perform() {
      // The call ends whichever pause there is, and a colleague may have replaced this one while the dialog was open.
      const { job: now } = await server.json(`v1/timeline?${new URLSearchParams({ lock: name })}`);
      if (now?.status === 'paused' && pauseId(now) !== pauseId(job))
        throw new Trouble(
          409,
          'Somebody has changed the pause. Close this dialog, and read the new one first.',
        );
      return `You have resumed the job. ${(await post('resume-job')).job.status === 'stopped' ? 'It stays stopped.' : outlook}`;
    },
  };
}

/**
 * @param {Job} job
 * @param {LockPage} page
 * @param {Post} post
 * @returns {JobAction}
 */
function skipping({ nextTickMs }, { nowMs }, post) {
  // A tick that falls due while the dialog is open stays owed.
  const throughMs = Math.floor(nowMs);
  const range = `${nextTickMs === undefined ? '' : `from ${tickText(nextTickMs)} `}up to ${tickText(throughMs)}`;
  return {
    label: 'Skip the ticks',
    busyLabel: 'Skipping …',
    name: 'Skipping the ticks',
    effect: `The job gives up its ticks ${range}. You can’t undo that, but you can still run them by hand.`,
    async perform() {
      await post('skip-job', { throughMs });
      return `You have skipped the ticks up to ${tickText(throughMs)}.`;
    },
  };
}

/** @param {Job} job */
function pauseId({ pause }) {
  return JSON.stringify([pause?.sinceMs, pause?.untilMs, pause?.by, pause?.reason]);
}

/**
 * @param {Job} job
 * @param {LockPage} page
 * @param {Post} post
 * @param {Server} server
 * @returns {JobAction}
 */
function running(
  { name, nextTickMs = Number.POSITIVE_INFINITY, schedule },
  { history = [], nowMs },
  post,
  server,
) {
  // A job that owes a tick runs no other.
  const isOwed = nextTickMs <= nowMs;
  const isFunction = (schedule?.cron ?? schedule?.periodMs) === undefined;
  const choices = isOwed
    ? [{ tickMs: nextTickMs, note: 'owed' }]
    : history.flatMap(({ tickMs, untilMs = tickMs, outcome }) =>
        // A skip of a function's ticks can end at any time.
        [outcome === 'skipped' && isFunction ? tickMs : untilMs, tickMs].map((each) => ({
          tickMs: each,
          note: OUTCOMES[outcome],
        })),
      );
  const waitMs = isOwed || schedule?.pollMs !== undefined ? undefined : ASLEEP_WAIT_MS;
  const restart =
    waitMs === undefined
      ? ''
      : ' The job has no pollMs, so unless it has recently failed, you then have to restart one of its instances.';
  tick.replaceChildren(
    ...choices
      .filter(({ tickMs }, i) => choices.findIndex((each) => each.tickMs === tickMs) === i)
      .map(({ tickMs, note }) =>
        element('option', { value: String(tickMs) }, `${tickText(tickMs)} (${note})`),
      ),
  );
  // With the same id, a second attempt starts no second run. `randomUUID` needs HTTPS.
  const id = crypto.getRandomValues(new Uint32Array(3)).join('-');
  const limit =
    schedule?.maxLateMs === undefined
      ? ''
      : ` Its maxLateMs of ${ageText(schedule.maxLateMs)} suggests that a late run can do harm.`;
  return {
    label: 'Run the tick',
    busyLabel: 'Asking …',
    name: 'Asking for the run',
    effect: isOwed
      ? 'An instance starts the tick that the job owes, without waiting for its next attempt.'
      : `An instance calls the job once more for this tick. Whatever the earlier run did, such as sending emails, can happen twice.${limit}${restart}`,
    first: tick,
    async perform() {
      const tickMs = Number(tick.value);
      const requestId = `${id}-${tickMs}`;
      // The job may have run this tick while the dialog was open, and the call would then repeat work that the user thinks is missing.
      const now = await server.json(`v1/timeline?${new URLSearchParams({ lock: name })}`);
      if (hasRunSince(tickMs, history, now, requestId))
        throw new Trouble(
          409,
          'This tick has run since you opened the dialog. Close it, and look at that run first.',
        );
      const { request } = (await post('run-job', { tickMs, waitMs, request: requestId })).job;
      const expiry =
        request === undefined
          ? ''
          : ` If no instance takes it within ${ageText(request.untilMs - request.atMs)}, it won’t run.`;
      return `You have asked for a run of the tick ${tickText(tickMs)}.${request?.asleep ? ' Restart one instance to start it.' : ''}${expiry}`;
    },
  };
}

/**
 * Further attempts at a tick that the job still owes don't count, and neither does the run of this dialog's own request.
 *
 * @param {number} tickMs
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
