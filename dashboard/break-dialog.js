/** A dialog in which a user takes a lock away from its holder. It shows a warning, and asks for the user's name and a reason. */

import { byId, setText } from './dom.js';
import { abridged, countText, lockText } from './text.js';
import { actionFailureText, Trouble } from './trouble.js';

/** The dialog shortens a lock's name to this many characters. */
const MAX_NAME_LENGTH = 80;
/** The server's limit for a reason, in UTF-8. */
const MAX_REASON_BYTES = 512;

export class BreakDialog {
  #dialog = byId('break', HTMLDialogElement);
  #by = byId('break-by', HTMLInputElement);
  #reason = byId('break-reason', HTMLInputElement);
  #problem = byId('break-problem', HTMLElement);
  #submit = byId('break-submit', HTMLButtonElement);
  /** @type {{ name: string, token: string, slot: number } | undefined} */
  #grant;

  /**
   * @param {(name: string, grant: { token: string, slot: number, by: string, reason: string }) => Promise<void>} breakLock
   * @param {(name: string, outcome: string) => void} onDone
   */
  constructor(breakLock, onDone) {
    byId('break-not', HTMLButtonElement).addEventListener('click', () => this.close());
    this.#reason.addEventListener('input', () => this.#checkReason());
    byId('break-form', HTMLFormElement).addEventListener('submit', async (event) => {
      event.preventDefault();
      if (this.#grant === undefined || this.#submit.ariaDisabled === 'true') return;
      const { name, ...grant } = this.#grant;
      const [by, reason] = [this.#by.value.trim(), this.#reason.value.trim()];
      const asked = this.#grant;
      /** @param {string} outcome */
      const finish = (outcome) => {
        if (this.#grant === asked) this.#dialog.close();
        onDone(name, outcome);
      };
      this.#setBusy(true);
      try {
        await breakLock(name, { ...grant, by, reason });
        finish(`The holder with token ${grant.token} has lost the lock. Its process may still be running.`);
      } catch (error) {
        // An earlier attempt may have worked although its response was lost.
        if (error instanceof Trouble && error.code === 'PAWL_NOT_HELD')
          finish(`The holder with token ${grant.token} no longer has the lock.`);
        else if (this.#grant === asked) setText(this.#problem, actionFailureText('Breaking the lock', error));
      } finally {
        if (this.#grant === asked) this.#setBusy(false);
      }
    });
  }

  close() {
    this.#dialog.close();
  }

  /** `maxlength` can't do this, because it counts characters. */
  #checkReason() {
    const excess = new TextEncoder().encode(this.#reason.value.trim()).length - MAX_REASON_BYTES;
    const problem = excess > 0 ? `The reason is too long. Shorten it by ${countText(excess, 'byte')}.` : '';
    this.#reason.setCustomValidity(problem);
    setText(this.#problem, problem);
  }

  /**
   * The button isn't really disabled, because it would then lose the focus.
   *
   * @param {boolean} isBusy
   */
  #setBusy(isBusy) {
    this.#submit.ariaDisabled = String(isBusy);
    setText(this.#submit, isBusy ? 'Breaking …' : 'Break the lock');
    if (isBusy) setText(this.#problem, '');
  }

  /**
   * @param {string} name of the lock
   * @param {HTMLElement} button has the holder in its `data-` attributes
   */
  open(name, { dataset }) {
    const { token = '', slot, holder = '', process = 'it', you = '' } = dataset;
    this.#grant = { name, token, slot: Number(slot) };
    setText(byId('break-lock', HTMLElement), abridged(lockText(name), MAX_NAME_LENGTH));
    setText(byId('break-holder', HTMLElement), holder);
    setText(byId('break-token', HTMLElement), `token ${token}`);
    setText(byId('break-process', HTMLElement), process);
    // If the user has signed in, the server knows the name. Otherwise the user types a name.
    if (you !== '' || this.#by.readOnly) this.#by.value = you;
    this.#by.readOnly = you !== '';
    this.#reason.value = '';
    this.#setBusy(false);
    this.#checkReason();
    this.#dialog.showModal();
    (this.#by.value === '' ? this.#by : this.#reason).focus();
  }
}
