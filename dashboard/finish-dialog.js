/** The dialog in which a user asks one holder to finish. */

import { ActionDialog } from './action-dialog.js';
import { byId, setText } from './dom.js';
import { titleText } from './text.js';

/** @import { Server } from './server.js' */

const dialog = new ActionDialog('finish');

/**
 * @param {Server} server
 * @param {string} name of the lock
 * @param {HTMLElement} button has the holder in its `data-` attributes
 * @param {(outcome: string) => void} onDone
 */
export function openFinishDialog(server, name, { dataset }, onDone) {
  const { token = '', slot, holder = '' } = dataset;
  setText(byId('finish-lock', HTMLElement), titleText(name));
  setText(byId('finish-holder', HTMLElement), holder);
  setText(byId('finish-token', HTMLElement), `token ${token}`);
  const perform = async () => {
    const { asked } = await server.post('v1/lock/request-finish', { name, token, slot: Number(slot) });
    return asked > 0 ? `You have asked ${holder} to finish.` : `${holder} no longer has the lock.`;
  };
  dialog.open({
    label: 'Ask to finish',
    busyLabel: 'Asking …',
    name: `Asking ${holder} to finish`,
    perform,
    onDone,
  });
}
