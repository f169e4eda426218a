import { ChannelInboxes } from '../inboxes.ts';
import { leaveProcess, type RedisConnection, type RedisSubscriber } from './connection.ts';

/** Delivers messages between engines as published messages of Redis. Each inbox is a Redis channel. */
export class Inboxes extends ChannelInboxes {
  readonly #client: RedisConnection;
  readonly #channels: string;
  #subscriber: RedisSubscriber | undefined;

  /** @param channels the prefix of all channel names. */
  constructor(client: RedisConnection, channels: string) {
    super();
    this.#client = client;
    this.#channels = channels;
  }

  close(): void {
    this.forgetListeners();
    this.#subscriber?.disconnect();
    this.#subscriber = undefined;
  }

  protected override channelOf(inbox: string): string {
    return this.#channels + inbox;
  }

  protected override listen(channel: string): Promise<unknown> {
    this.#subscriber ??= this.#connect();
    return this.#subscriber.subscribe(channel);
  }

  protected override async unlisten(channel: string): Promise<void> {
    await this.#subscriber?.unsubscribe(channel);
  }

  #connect(): RedisSubscriber {
    // A subscription must wait for the connection, whatever the user has set for commands.
    const patient = {
      enableOfflineQueue: true,
      maxRetriesPerRequest: null,
      autoResubscribe: true,
      autoResendUnfulfilledCommands: true,
    };
    // A cluster takes its options as the second argument, and ignores the first one.
    const subscriber = this.#client.duplicate(patient, patient);
    // Without a listener, the driver would log connection errors. It reconnects by itself and subscribes to the same channels
    // again.
    subscriber.on('error', () => {});
    leaveProcess(subscriber);
    subscriber.on('message', (channel, payload) => this.hear(channel, payload));
    return subscriber;
  }
}
