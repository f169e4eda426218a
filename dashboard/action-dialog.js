/**
 * Every button that changes something opens a dialog first. The dialog keeps the target that the user saw, however the page changes
 * behind it, and says what will happen.
 */

import { byId, setText } from './dom.js';
import { RESPONSE_TIMEOUT_MS } from './server.js';
import { countText } from './text.js';
import { actionFailureText, isUnconfirmed } from './trouble.js';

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
  /** @type {string | undefined} says that the action may still take effect, which closing the dialog doesn't prevent */
  #warning;
  /** @type {WeakSet<Action>} */
  #succeeded = new WeakSet();

  /** @param {string} id */
  constructor(id) {
    this.#dialog = byId(id, HTMLDialogElement);
    this.#submit = byId(`${id}-submit`, HTMLButtonElement);
    this.#cancel = byId(`${id}-not`, HTMLButtonElement);
    this.#problem = byId(`${id}-problem`, HTMLElement);
    this.#cancel.addEventListener('click', () => this.#dialog.close());
    this.#dialog.addEventListener('close', () => {
      const action = this.#action;
      if (action !== undefined && this.#warning !== undefined && !this.#succeeded.has(action))
        action.onDone(this.#warning);
    });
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
    this.#warning = undefined;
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
    // The request stays open, so that a late response can still replace this warning.
    const timer = setTimeout(() => this.#fail(action, undefined), RESPONSE_TIMEOUT_MS);
    try {
      const outcome = await action.perform();
      this.#succeeded.add(action);
      if (this.#action === action) this.#dialog.close();
      action.onDone(outcome);
    } catch (error) {
      this.#fail(action, error);
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * @param {Action} action
   * @param {unknown} error `undefined` if the response is overdue
   */
  #fail(action, error) {
    // Another attempt has been confirmed in the meantime.
    if (this.#succeeded.has(action)) return;
    const failure = actionFailureText(action.name, error);
    if (this.#action !== action || !this.#dialog.open) return action.onDone(failure);
    this.#setBusy(action, false);
    setText(this.#problem, failure);
    this.#warning = isUnconfirmed(error) ? failure : undefined;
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
