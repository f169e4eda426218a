/** The dialog in which a user records whether an unfinished run of `once` happened. */

import { ActionDialog, showAuthor } from './action-dialog.js';
import { byId, setText } from './dom.js';
import { ageText, lockText, printable, titleText } from './text.js';
import { isUnconfirmed, Trouble } from './trouble.js';

/** @import { Server } from './server.js' */

const dialog = new ActionDialog('settle');
const form = byId('settle-form', HTMLFormElement);
const happened = byId('settle-happened', HTMLInputElement);
const value = byId('settle-value', HTMLTextAreaElement);
const noValue = byId('settle-no-value', HTMLInputElement);
const by = byId('settle-by', HTMLInputElement);

form.addEventListener('input', update, { capture: true });

/** Asks for a result only if the operation happened. */
function update() {
  byId('settle-result', HTMLElement).hidden = !happened.checked;
  value.disabled = !happened.checked || noValue.checked;
  dialog.reject(value, value.disabled || value.value === '' ? '' : jsonProblem(value.value));
}

/** @param {string} text */
function jsonProblem(text) {
  try {
    JSON.parse(text);
    return '';
  } catch {
    return 'The result must be JSON, such as {"id":"ch_1"}, or "sent" with its quotes for a string.';
  }
}

/**
 * @param {Server} server
 * @param {HTMLElement} button has the run in its `data-` attributes
 * @param {(outcome: string) => void} onDone
 */
export function openSettleDialog(server, { dataset }, onDone) {
  const { onceKey: key = '', run = '', process = 'its process', keepMs, you = '' } = dataset;
  // Nothing that the user has entered for another run may carry over.
  const author = by.value;
  form.reset();
  by.value = author;
  showAuthor(by, you);
  update();
  setText(byId('settle-key', HTMLElement), lockText(key));
  setText(byId('settle-run', HTMLElement), printable(run));
  setText(byId('settle-process', HTMLElement), process);
  setText(
    byId('settle-kept', HTMLElement),
    keepMs === undefined
      ? ''
      : `After ${ageText(Number(keepMs))}, which is the keepMs of its call, it can run again.`,
  );
  /** How many attempts may have changed something. */
  let attempts = 0;
  const perform = async () => {
    const valueJson = happened.checked ? (noValue.checked ? '' : value.value) : undefined;
    attempts += 1;
    try {
      await server.post('v1/once/settle', {
        key,
        run,
        happened: happened.checked,
        valueJson,
        by: by.value.trim(),
      });
    } catch (error) {
      if (!isUnconfirmed(error)) attempts -= 1;
      // Only the server that has settled a run remembers it, and only until it restarts.
      if (attempts > 0 && error instanceof Trouble && error.message.includes('has no run to settle'))
        return `“${titleText(key)}” is no longer unfinished, so your earlier attempt has probably settled it. The server’s log says how.`;
      throw error;
    }
    return valueJson === undefined
      ? `Recorded that “${titleText(key)}” did not happen, so that your application can run it again.`
      : `Recorded that “${titleText(key)}” happened, so that your application gets your result.`;
  };
  /** @param {string} outcome */
  const report = (outcome) => {
    Object.assign(byId('once-outcome', HTMLElement).dataset, { onceKey: key, run });
    onDone(outcome);
  };
  dialog.open(
    { label: 'Settle the run', busyLabel: 'Settling …', name: 'Settling the run', perform, onDone: report },
    happened,
  );
}
