import type { Document } from 'mongodb';
import type { Clock } from '../../runtime/clock.ts';
import { TaskLimit } from '../../runtime/task-limit.ts';
import type { Message, Version } from '../engine.ts';
import { withResponseTimeout } from '../failures.ts';
import { ChannelInboxes, ignoreMessagingError } from '../inboxes.ts';
import { Reconnection } from '../reconnection.ts';
import type { Collection } from './collection.ts';
import { send } from './send.ts';

/** An element of the field `messages`, which any new or replaced document can have. */
export function storedMessage({ inbox, text }: Message, version: Version): Document {
  return { inbox, payload: `${version} ${text}` };
}

/**
 * Opens a change stream for the messages to these inboxes, and resolves once the server is watching. We can't use the driver's
 * `ChangeStream`, because it doesn't report that moment.
 *
 * @throws the driver's errors
 */
export async function openStream(
  { connection, name }: Collection,
  inboxes: readonly string[],
): Promise<Stream> {
  const client = await connection.client();
  const session = client.startSession();
  const run = (command: Document) => send(client, connection.database, command, session);
  const pipeline = [
    { $changeStream: {} },
    { $match: { 'fullDocument.messages.inbox': { $in: inboxes } } },
    { $project: { 'fullDocument.messages': 1 } },
  ];
  try {
    const { id } = (await run({ aggregate: name, pipeline, cursor: { batchSize: 0 } })).cursor;
    return {
      inboxes,
      next: async () => {
        const { cursor } = await run({ getMore: id, collection: name });
        return cursor.nextBatch.flatMap((change: Document) => change.fullDocument.messages);
      },
      // The session is busy while `next` waits, so the cursor is killed from outside.
      close: () =>
        send(client, connection.database, { killCursors: name, cursors: [id] })
          .finally(() => session.endSession())
          .catch(ignoreMessagingError),
    };
  } catch (error) {
    await session.endSession();
    throw error;
  }
}

interface Stream {
  readonly inboxes: readonly string[];
  /** Waits some seconds for messages. */
  next(): Promise<Document[]>;
  /** Never rejects. */
  close(): Promise<unknown>;
}

/** Delivers messages between engines through one change stream. The server sends an engine only the commits that concern it. */
export class Inboxes extends ChannelInboxes {
  readonly #collection: Collection;
  readonly #clock: Clock;
  readonly #inboxes = new Set<string>();
  readonly #streams: Reconnection<void>;
  #stream: Stream | undefined;

  constructor(collection: Collection, clock: Clock) {
    super();
    this.#collection = collection;
    this.#clock = clock;
    const taskLimit = new TaskLimit(1);
    // Wait for a microtask, so that subscriptions that are made together share one stream.
    const open = () => Promise.resolve().then(() => taskLimit.run(() => this.#open()));
    this.#streams = new Reconnection({ clock, open, isNeeded: () => this.#inboxes.size > 0 });
  }

  async close(): Promise<void> {
    this.forgetListeners();
    this.#inboxes.clear();
    await this.#replace(undefined);
  }

  protected override channelOf(inbox: string): string {
    return inbox;
  }

  /** A stream cannot change its filter, so a new inbox needs a new stream. */
  protected override listen(inbox: string): Promise<unknown> {
    this.#inboxes.add(inbox);
    this.#streams.lost();
    return withResponseTimeout(this.#clock, this.#streams.get());
  }

  protected override async unlisten(inbox: string): Promise<void> {
    this.#inboxes.delete(inbox);
    if (this.#inboxes.size === 0) await this.#replace(undefined);
  }

  async #open(): Promise<void> {
    const inboxes = [...this.#inboxes];
    if (inboxes.every((inbox) => this.#stream?.inboxes.includes(inbox))) return;
    const stream = await openStream(this.#collection, inboxes);
    if (this.#inboxes.size === 0) return void stream.close();
    void this.#replace(stream);
    void this.#follow(stream);
  }

  async #follow(stream: Stream): Promise<void> {
    try {
      while (this.#stream === stream)
        for (const { inbox, payload } of await stream.next()) this.dispatch(inbox, String(payload));
    } catch {
      if (this.#stream !== stream) return;
      void this.#replace(undefined);
      this.#streams.lost();
    }
  }

  async #replace(stream: Stream | undefined): Promise<void> {
    const old = this.#stream;
    this.#stream = stream;
    await old?.close();
  }
}
