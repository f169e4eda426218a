import { createHash } from 'node:crypto';
import type { Version } from '../engine.ts';
import { ChannelInboxes, ignoreMessagingError } from '../inboxes.ts';
import type { DeliveryTest } from './delivery-test.ts';
import { leavesUsable } from './failures.ts';
import type { KeptConnection } from './kept-connection.ts';
import { select } from './uncached.ts';

/** Longest notification that Pawl sends, in bytes. Postgres rejects 8,000 bytes or more. */
const MAX_PAYLOAD_BYTES = 7900;

/** Delivers messages between engines as Postgres notifications. Each inbox is a notification channel. */
export class Inboxes extends ChannelInboxes {
  readonly #connection: KeptConnection;
  readonly #schema: string;
  readonly #test: DeliveryTest;
  #unsent: [channel: string, payload: string][] = [];
  #sending: Promise<void> | undefined;

  constructor(connection: KeptConnection, schema: string, test: DeliveryTest) {
    super();
    this.#connection = connection;
    this.#schema = schema;
    this.#test = test;
  }

  /**
   * Sends a message in the background.
   *
   * Postgres commits only one transaction with notifications at a time. So a message is not part of the commit that causes it.
   * Messages have their own transactions, which Postgres does not flush to disk. A message that is too long is not sent. The
   * waiting client then notices the change later, because it also polls.
   */
  send(inbox: string, message: string, version: Version): void {
    const payload = `${version} ${message}`;
    if (Buffer.byteLength(payload) > MAX_PAYLOAD_BYTES) return;
    this.#unsent.push([this.channelOf(inbox), payload]);
    this.#sending ??= this.#sendAll();
  }

  /** Sends the remaining messages, and then closes the connection. */
  async close(): Promise<void> {
    await this.#sending;
    this.forgetListeners();
    await this.#connection.close();
  }

  async #sendAll(): Promise<void> {
    while (this.#unsent.length > 0) {
      const batch = this.#unsent.splice(0);
      const columns = [batch.map(([channel]) => channel), batch.map(([, payload]) => payload)];
      await select(
        (text, values) => this.#connection.query(text, values),
        `SELECT set_config('synchronous_commit', 'off', true), pg_notify(channel, payload)
         FROM unnest($1::text[], $2::text[]) AS t (channel, payload)`,
        columns,
      ).catch(ignoreMessagingError);
    }
    this.#sending = undefined;
  }

  /** An inbox can have any name, but the name of a channel must be a short identifier. So the channel's name is a hash. */
  override channelOf(inbox: string): string {
    return `pawl_${createHash('md5').update(`${this.#schema}/${inbox}`).digest('hex')}`;
  }

  protected override async listen(channel: string): Promise<void> {
    try {
      await this.#connection.listen(channel);
    } catch (error) {
      // Some proxies reject `LISTEN`, and then the test fails as it should. After any other error, the store is unreachable.
      if (!leavesUsable(error)) throw error;
    }
    await this.#test.run(channel);
  }

  protected override unlisten(channel: string): Promise<void> {
    return this.#connection.unlisten(channel);
  }
}
