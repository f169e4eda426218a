/**
 * Every button that changes something opens a dialog first. The dialog keeps the target that the user saw, however the page changes
 * behind it, and says what will happen.
 */

import { byId, setText } from './dom.js';
import { countText } from './text.js';
import { actionFailureText } from './trouble.js';

/**
 * @typedef {object} Action
 * @property {string} label of the button that confirms it
 * @property {string} busyLabel
 * @property {string} name for a failure's message, such as "Breaking the lock"
 * @property {() => Promise<string>} perform returns a sentence about its outcome
 * @property {(outcome: string) => void} onDone
 */

/** A `<dialog>` with a form that has the elements `#ID-not`, `#ID-submit` and `#ID-problem`. */
export class ActionDialog {
  #dialog;
  #submit;
  #cancel;
  #problem;
  /** @type {Action | undefined} */
  #action;

  /** @param {string} id */
  constructor(id) {
    this.#dialog = byId(id, HTMLDialogElement);
    this.#submit = byId(`${id}-submit`, HTMLButtonElement);
    this.#cancel = byId(`${id}-not`, HTMLButtonElement);
    this.#problem = byId(`${id}-problem`, HTMLElement);
    this.#cancel.addEventListener('click', () => this.#dialog.close());
    this.#dialog.addEventListener('submit', (event) => {
      event.preventDefault();
      if (this.#action !== undefined && this.#submit.ariaDisabled !== 'true')
        void this.#perform(this.#action);
    });
  }

  /**
   * @param {Action} action
   * @param {HTMLElement} [first] the field that gets the focus. By default, a second press of Enter cancels.
   */
  open(action, first = this.#cancel) {
    this.#action = action;
    this.#setBusy(action, false);
    setText(this.#problem, '');
    this.#dialog.showModal();
    first.focus();
  }

  /**
   * Keeps the form from being submitted, and says why.
   *
   * @param {HTMLInputElement | HTMLTextAreaElement} field
   * @param {string} problem `''` if the field is valid
   */
  reject(field, problem) {
    field.setCustomValidity(problem);
    setText(this.#problem, problem);
  }

  /** @param {Action} action */
  async #perform(action) {
    this.#setBusy(action, true);
    setText(this.#problem, '');
    try {
      const outcome = await action.perform();
      if (this.#action === action) this.#dialog.close();
      action.onDone(outcome);
    } catch (error) {
      const failure = actionFailureText(action.name, error);
      if (this.#action === action && this.#dialog.open) setText(this.#problem, failure);
      else action.onDone(failure);
    } finally {
      if (this.#action === action) this.#setBusy(action, false);
    }
  }

  /**
   * The button isn't really disabled, because it would then lose the focus.
   *
   * @param {Action} action
   * @param {boolean} isBusy
   */
  #setBusy({ label, busyLabel }, isBusy) {
    this.#submit.ariaDisabled = String(isBusy);
    setText(this.#submit, isBusy ? busyLabel : label);
  }
}

/**
 * Fills in the user's name if the server knows it. Otherwise the user types one.
 *
 * @param {HTMLInputElement} field
 * @param {string} you `''` if the server doesn't know it
 */
export function showAuthor(field, you) {
  if (you !== '' || field.readOnly) field.value = you;
  field.readOnly = you !== '';
}

/** The server's limit for a reason, in UTF-8. */
const MAX_REASON_BYTES = 512;

/**
 * `maxlength` can't check a reason, because it counts characters.
 *
 * @param {string} reason
 * @returns {string} `''` if the server accepts it
 */
export function reasonProblem(reason) {
  const excess = new TextEncoder().encode(reason.trim()).length - MAX_REASON_BYTES;
  return excess > 0 ? `The reason is too long. Shorten it by ${countText(excess, 'byte')}.` : '';
}
