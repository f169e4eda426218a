/** The dialog in which a user operates a job. `job-actions.js` has its words and calls. */

import { ActionDialog, reasonProblem, showAuthor } from './action-dialog.js';
import { byId, setText } from './dom.js';
import { ACTIONS } from './job-actions.js';
import { titleText } from './text.js';

/** @import { LockPage, Verb } from './api.js' */
/** @import { JobAction, Outcome } from './job-actions.js' */
/** @import { Server } from './server.js' */

const dialog = new ActionDialog('operate');
const by = byId('operate-by', HTMLInputElement);
const reason = byId('operate-reason', HTMLInputElement);
const effect = byId('operate-effect', HTMLElement);
reason.addEventListener('input', () => dialog.reject(reason, reasonProblem(reason.value)));

/** @type {{ name: string, action: JobAction } | undefined} */
let opened;
/** @type {{ name: string, outcome: Outcome, text: string } | undefined} the last action that has succeeded */
let reported;

/**
 * Does nothing if the job would refuse the action, because its page already says why.
 *
 * @param {Server} server
 * @param {LockPage} page what the user sees
 * @param {string | undefined} kind the `data-action` of the button
 * @param {(outcome: string) => void} onDone
 */
export function openJobDialog(server, page, kind, onDone) {
  const { job, choices, you } = page;
  const verb = /** @type {Verb} */ (kind);
  if (job === undefined || choices === undefined || choices.refusals[verb] !== undefined) return;
  const { name } = job;
  const isRemoval = verb === 'remove';
  const action = ACTIONS[verb](
    { ...page, job, choices },
    {
      post: (path, fields) =>
        server.post(`v1/lock/${path}`, { name, by: isRemoval ? undefined : by.value.trim(), ...fields }),
      read: () => server.json(`v1/timeline?${new URLSearchParams({ lock: name })}`),
    },
  );
  opened = { name, action };
  setText(byId('operate-title', HTMLElement), action.label);
  setText(byId('operate-job', HTMLElement), titleText(name));
  setText(effect, action.effect(job));
  for (const [each, isShown] of Object.entries({
    pause: verb === 'pause',
    run: verb === 'run',
    upgrade: job.oldFormat && !isRemoval,
    author: !isRemoval,
  })) {
    const fields = byId(`operate-${each}`, HTMLFieldSetElement);
    fields.hidden = !isShown;
    fields.disabled = !isShown;
  }
  byId('operate-upgraded', HTMLInputElement).checked = false;
  byId('operate-submit', HTMLElement).className = isRemoval ? 'danger' : 'primary';
  dialog.reject(reason, '');
  showAuthor(by, you ?? '');
  const perform = async () => {
    const [outcome, after] = await action.perform();
    reported = { name, outcome, text: outcome(after) };
    return reported.text;
  };
  dialog.open({ ...action, perform, onDone }, action.first);
}

/**
 * Keeps the open dialog and the message about the last action true while the job changes.
 *
 * @param {LockPage} page
 */
export function followJob({ lock, job }) {
  if (opened?.name === lock.name && job !== undefined) setText(effect, opened.action.effect(job));
  const message = byId('outcome', HTMLElement);
  // Another action may have replaced the message, and one that has gone must not come back.
  if (reported?.name !== lock.name || reported.text === '' || message.textContent !== reported.text) return;
  reported.text = reported.outcome(job);
  setText(message, reported.text);
}
