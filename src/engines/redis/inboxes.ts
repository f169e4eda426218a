import type { RedisHandle, Subscriber } from '../../adapters/redis.ts';
import { ChannelInboxes } from '../inboxes.ts';

export type OpenSubscriber = NonNullable<RedisHandle['openSubscriber']>;

/** Delivers messages between engines as published messages of Redis. Each inbox is a Redis channel. */
export class Inboxes extends ChannelInboxes {
  readonly #open: OpenSubscriber;
  readonly #channels: string;
  #subscriber: Subscriber | undefined;

  /** @param channels the prefix of all channel names. */
  constructor(open: OpenSubscriber, channels: string) {
    super();
    this.#open = open;
    this.#channels = channels;
  }

  close(): void {
    this.forgetListeners();
    this.#subscriber?.close();
    this.#subscriber = undefined;
  }

  protected override channelOf(inbox: string): string {
    return this.#channels + inbox;
  }

  protected override listen(channel: string): Promise<unknown> {
    this.#subscriber ??= this.#open((from, message) => this.hear(from, message));
    return this.#subscriber.subscribe(channel);
  }

  protected override async unlisten(channel: string): Promise<void> {
    await this.#subscriber?.unsubscribe(channel);
  }
}
