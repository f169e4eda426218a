import type { RedisHandle, Subscriber } from '../../adapters/redis.ts';
import { ChannelInboxes, leaveToThePoll } from '../inboxes.ts';

export type OpenSubscriber = NonNullable<RedisHandle['openSubscriber']>;

/** Delivers messages between engines as published messages of Redis. Each inbox is a Redis channel. */
export class Inboxes extends ChannelInboxes {
  readonly #open: OpenSubscriber;
  readonly #channels: string;
  readonly #subscribed = new Set<string>();
  #subscriber: Subscriber | undefined;

  /** @param channels the prefix of all channel names. */
  constructor(open: OpenSubscriber, channels: string) {
    super();
    this.#open = open;
    this.#channels = channels;
  }

  close(): void {
    this.forgetListeners();
    this.#subscribed.clear();
    this.reconnect();
  }

  /** Closes the connection, and subscribes to the same channels on a new one. */
  reconnect(): void {
    this.#subscriber?.close();
    this.#subscriber = undefined;
    for (const channel of this.#subscribed) this.listen(channel).catch(leaveToThePoll);
  }

  /** Subscribes to an inbox for a moment. @throws errors of the driver */
  async trySubscribing(inbox: string): Promise<void> {
    const channel = this.channelOf(inbox);
    await this.listen(channel).finally(() => this.unlisten(channel).catch(leaveToThePoll));
  }

  protected override channelOf(inbox: string): string {
    return this.#channels + inbox;
  }

  protected override listen(channel: string): Promise<unknown> {
    this.#subscribed.add(channel);
    this.#subscriber ??= this.#open((from, message) => this.hear(from, message));
    return this.#subscriber.subscribe(channel);
  }

  protected override async unlisten(channel: string): Promise<void> {
    this.#subscribed.delete(channel);
    await this.#subscriber?.unsubscribe(channel);
  }
}
