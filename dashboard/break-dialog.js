/** The dialog in which a user takes a lock away from its holder, or ends a lock-delay. It asks for the user's name and a reason. */

import { ActionDialog, reasonProblem, showAuthor } from './action-dialog.js';
import { byId, setText } from './dom.js';
import { titleText } from './text.js';
import { Trouble } from './trouble.js';

/** @import { Server } from './server.js' */

const dialog = new ActionDialog('break');
const by = byId('break-by', HTMLInputElement);
const reason = byId('break-reason', HTMLInputElement);
reason.addEventListener('input', () => dialog.reject(reason, reasonProblem(reason.value)));

/**
 * @param {Server} server
 * @param {string} name of the lock
 * @param {HTMLElement} button has the holder in its `data-` attributes
 * @param {(outcome: string) => void} onDone
 */
export function openBreakDialog(server, name, { dataset }, onDone) {
  const { token = '', slot, holder = '', process = 'it', you = '' } = dataset;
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
      return `The holder with token ${token} has lost the lock. Its process may still be running.`;
    } catch (error) {
      // An earlier attempt may have worked although its response was lost.
      if (!(error instanceof Trouble && error.code === 'PAWL_NOT_HELD')) throw error;
      return `The holder with token ${token} no longer has the lock.`;
    }
  };
  dialog.open(
    { label: 'Break the lock', busyLabel: 'Breaking …', name: 'Breaking the lock', perform, onDone },
    by.value === '' ? by : reason,
  );
}
