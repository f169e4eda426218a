/** The dialog in which a user takes a lock away from its holder, or ends a lock-delay. It asks for the user's name and a reason. */

import { ActionDialog, reasonProblem, showAuthor } from './action-dialog.js';
import { byId, setText } from './dom.js';
import { countText, shortOwnerText, titleText } from './text.js';
import { Trouble } from './trouble.js';

/** @import { LockPage } from './api.js' */
/** @import { Server } from './server.js' */

/** @typedef {{ label: string, busyLabel: string, name: string, effect: string, done: (token: string) => string }} Words */
/** @type {Words} */
const BREAKING = {
  label: 'Break the lock',
  busyLabel: 'Breaking …',
  name: 'Breaking the lock',
  effect: 'This forces a release. Use it if the holder hangs.',
  done: (token) => `The holder with token ${token} has lost the lock. Its process may still be running.`,
};
/** @type {Words} */
const ENDING_DELAY = {
  label: 'End the lock-delay',
  busyLabel: 'Ending …',
  name: 'Ending the lock-delay',
  effect: 'This holder has already lost the lock, and the lock-delay gives its work time to stop.',
  done: (token) => `The lock-delay of token ${token} has ended. Its process may still be running.`,
};

const dialog = new ActionDialog('break');
const by = byId('break-by', HTMLInputElement);
const reason = byId('break-reason', HTMLInputElement);
reason.addEventListener('input', () => dialog.reject(reason, reasonProblem(reason.value)));

/**
 * Says who would get the lock. Call this after each poll, because the queue changes while the dialog is open.
 *
 * @param {LockPage} page
 */
export function showSuccession({ lock, waiters: [first], succession }) {
  const { kind, others = 0 } = succession ?? {};
  const waiter = `first waiter, ${shortOwnerText(first?.owner ?? null)},`;
  const left = lock.holders.length - 1;
  const obstacle =
    lock.permits === null
      ? `still has to wait for ${countText(left, 'other holder')}`
      : `has a limit of ${first?.permits ?? lock.permits}, and ${countText(left, 'permit stays', 'permits stay')} in use`;
  const sentences = {
    granted: `The ${waiter} gets the lock immediately${others === 0 ? '' : `, together with at least ${countText(others)} more`}.`,
    noWaiter: 'Nobody is waiting for the lock.',
    noRoom: `Nobody gets the lock yet, because the ${waiter} ${obstacle}.`,
    needsOthers: `The ${waiter} has asked for several locks. Nobody gets this one until the others are free too.`,
    barging: `The ${waiter} allows barging, so a new caller may get the lock before it.`,
    tick: `The ${waiter} only gets the lock if its tick may still run.`,
  };
  setText(byId('break-next', HTMLElement), kind === undefined ? '' : sentences[kind]);
}

/**
 * @param {Server} server
 * @param {string} name of the lock
 * @param {HTMLElement} button has the holder in its `data-` attributes
 * @param {(outcome: string) => void} onDone
 */
export function openBreakDialog(server, name, { dataset }, onDone) {
  const { token = '', slot, holder = '', process = 'it', you = '' } = dataset;
  const { effect, done, ...words } = dataset.lockDelay === 'true' ? ENDING_DELAY : BREAKING;
  setText(byId('break-title', HTMLElement), words.label);
  setText(byId('break-effect', HTMLElement), effect);
  setText(byId('break-lock', HTMLElement), titleText(name));
  setText(byId('break-holder', HTMLElement), holder);
  setText(byId('break-token', HTMLElement), `token ${token}`);
  setText(byId('break-process', HTMLElement), process);
  showAuthor(by, you);
  reason.value = '';
  dialog.reject(reason, '');
  const perform = async () => {
    const grant = { name, token, slot: Number(slot), by: by.value.trim(), reason: reason.value.trim() };
    try {
      await server.post('v1/lock/break', grant);
      return done(token);
    } catch (error) {
      // An earlier attempt may have worked although its response was lost.
      if (!(error instanceof Trouble && error.code === 'PAWL_NOT_HELD')) throw error;
      return `The holder with token ${token} no longer has the lock.`;
    }
  };
  dialog.open({ ...words, perform, onDone }, by.value === '' ? by : reason);
}
