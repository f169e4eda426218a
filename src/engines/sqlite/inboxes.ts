import type { StatementSync } from 'node:sqlite';
import { type Clock, soon, type Timer } from '../../runtime/clock.ts';
import type { Message, Version } from '../engine.ts';
import { type InboxListener, Subscribers } from '../inboxes.ts';
import type { SqliteConnection } from './connection.ts';
import { toBytes, toText } from './entries.ts';
import type { Transaction, Transactions } from './transactions.ts';

/** How often to look for messages of other processes while this engine has subscribers, in ms. */
const POLL_PERIOD_MS = 15;
/**
 * How long a message stays in the database, in ms. If a process is paused for longer, it can miss messages. Its waiting clients
 * then notice changes later, because they also poll.
 */
const KEEP_MS = 10_000;
/**
 * For each new message, this number of old messages is checked for deletion. It must be more than 1. Otherwise old messages would
 * pile up.
 */
const PURGE_FACTOR = 4;

interface Subscription {
  readonly inbox: string;
  readonly listener: InboxListener;
  /** The number of the last message that this subscriber has received. */
  seen: bigint;
}

/**
 * Delivers messages. If the sender and the receiver use the same engine, the message does not go through the database. Otherwise
 * it is stored in a table, and the engine of the receiver reads it there.
 */
export class Inboxes {
  readonly #connection: SqliteConnection;
  readonly #transactions: Transactions;
  readonly #insert: StatementSync;
  readonly #purge: StatementSync;
  readonly #newer: StatementSync;
  readonly #restart: StatementSync;
  readonly #clock: Clock;
  readonly #subscriptions = new Subscribers<Subscription>();
  #seenDataVersion: unknown;
  #timer: Timer | undefined;

  constructor(connection: SqliteConnection, transactions: Transactions, clock: Clock) {
    const { db } = connection;
    this.#connection = connection;
    this.#transactions = transactions;
    this.#insert = db.prepare(
      'INSERT INTO message (seq, inbox, text, version, at_ms) VALUES (?, ?, ?, ?, ?)',
    );
    this.#purge = db.prepare(
      'DELETE FROM message WHERE seq < (SELECT min(seq) FROM message) + ? AND at_ms <= ?',
    );
    this.#newer = db.prepare(
      'SELECT seq, text, version FROM message WHERE inbox = ? AND seq > ? ORDER BY seq',
    );
    this.#newer.setReadBigInts(true);
    this.#restart = db.prepare('UPDATE message SET at_ms = ?');
    this.#clock = clock;
  }

  subscribe(inbox: string, listener: InboxListener): () => void {
    const subscription: Subscription = {
      inbox,
      listener,
      seen: this.#lastSeq(),
    };
    const remove = this.#subscriptions.add(inbox, subscription);
    this.#pollSoon();
    return () => {
      remove();
      if (this.#subscriptions.isEmpty) this.#stopPolling();
    };
  }

  /** Sends messages as part of a transaction. They are delivered only if the transaction is committed. */
  send(transaction: Transaction, messages: readonly Message[], version: Version): void {
    let stored = 0;
    for (const message of messages) {
      if (this.#subscriptions.has(message.inbox)) {
        transaction.messages.push({ message, version });
        continue;
      }
      transaction.messageSeq += 1n;
      this.#insert.run(
        transaction.messageSeq,
        message.inbox,
        toBytes(message.text),
        version,
        transaction.nowMs,
      );
      stored += 1;
    }
    if (stored > 0) this.#purge.run(stored * PURGE_FACTOR, transaction.nowMs - KEEP_MS);
  }

  /** Delivers the messages of a committed transaction to the subscribers of this engine. */
  committed({ messages }: Transaction): void {
    for (const { message, version } of messages) {
      for (const subscription of this.#subscriptions.of(message.inbox)) {
        this.#deliver(subscription, message.text, version);
      }
    }
  }

  /**
   * Call this after a restart of the machine. The time since boot has started again from zero, so the times of stored messages
   * are wrong. This method sets them to `nowMs`.
   */
  restart(nowMs: number): void {
    this.#restart.run(nowMs);
  }

  close(): void {
    this.#subscriptions.clear();
    this.#stopPolling();
  }

  #pollSoon(): void {
    this.#timer ??= this.#clock.setTimer(
      POLL_PERIOD_MS,
      () => {
        this.#timer = undefined;
        this.#pollSoon();
        this.#poll();
      },
      { keepProcess: false },
    );
  }

  #stopPolling(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #poll(): void {
    try {
      const dataVersion = this.#connection.dataVersion();
      if (dataVersion === this.#seenDataVersion) return;
      const lastSeq = this.#lastSeq();
      for (const subscription of this.#subscriptions.all()) {
        // After a restore, the numbers are used again.
        if (lastSeq < subscription.seen) subscription.seen = 0n;
        this.#deliverNewer(subscription);
      }
      this.#seenDataVersion = dataVersion;
    } catch {
      // Ignore the error. The next check comes soon. If the database fails, callers of the engine get errors too.
    }
  }

  #deliverNewer(subscription: Subscription): void {
    const rows = this.#newer.all(subscription.inbox, subscription.seen) as {
      seq: bigint;
      text: Uint8Array;
      version: bigint;
    }[];
    for (const { seq, text, version } of rows) {
      subscription.seen = seq;
      this.#deliver(subscription, toText(text), version);
    }
  }

  /** Calls the listener in a separate microtask. So an error of the listener does not interrupt the engine. */
  #deliver(subscription: Subscription, message: string, version: Version): void {
    soon(() => {
      if (this.#subscriptions.of(subscription.inbox).has(subscription))
        subscription.listener(message, version);
    });
  }

  /**
   * The number of the last stored message. If it cannot be read, the result is 0. A new subscriber then also gets old messages,
   * which does no harm.
   */
  #lastSeq(): bigint {
    try {
      return this.#transactions.messageSeq();
    } catch {
      return 0n;
    }
  }
}
