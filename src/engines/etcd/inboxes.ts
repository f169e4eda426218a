import { type InboxListener, readMessage } from '../inboxes.ts';
import type { Layout } from './layout.ts';
import type { Watches } from './watches.ts';

/** Delivers messages between engines. A message is a key in etcd that expires. Each receiver watches the keys of its inbox. */
export class Inboxes {
  readonly #layout: Layout;
  readonly #watches: Watches;
  #ready: Promise<unknown> = Promise.resolve();

  constructor(layout: Layout, watches: Watches) {
    this.#layout = layout;
    this.#watches = watches;
  }

  /**
   * Resolves when all subscriptions are active, or when it is clear that etcd cannot be reached. In that case, messages are lost.
   * Waiting clients also poll, so they notice changes later.
   */
  get ready(): Promise<unknown> {
    return this.#ready;
  }

  subscribe(inbox: string, listener: InboxListener): () => void {
    const { ready, stop } = this.#watches.watch({
      prefix: this.#layout.message(inbox, ''),
      only: 'puts',
      // The sender did not know the revision of its commit. So the message contains only the offset, which is added to the
      // revision here.
      onEvent: ({ value, modRevision }) => {
        const message = readMessage(value);
        if (message !== undefined) listener(message.text, message.version + BigInt(modRevision));
      },
    });
    this.#ready = Promise.all([this.#ready, ready]);
    return stop;
  }
}
