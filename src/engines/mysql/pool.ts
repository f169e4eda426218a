import { type Clock, within } from '../../runtime/clock.ts';
import { RESPONSE_TIMEOUT_MS } from '../failures.ts';
import type { Connection } from './connection.ts';
import { notConnected } from './failures.ts';

/** A limited number of connections. Each running call occupies one slot. */
export class Pool {
  readonly idle: Connection[] = [];
  /** Connections that are still opening, although the calls that asked for them have borrowed others. */
  readonly unclaimed: Promise<Connection>[] = [];
  readonly #size: number;
  readonly #clock: Clock;
  readonly #waitingForSlot = new Set<() => void>();
  readonly #waitingForConnection = new Set<(connection: Connection | undefined) => void>();
  /** Both the idle and the busy connections. Some may have closed since. */
  #all: Connection[] = [];
  #opening = 0;
  #free: number;
  #isStalled = false;

  constructor(size: number, clock: Clock) {
    this.#size = size;
    this.#free = size;
    this.#clock = clock;
  }

  get hasOpen(): boolean {
    return this.#open.length > 0;
  }

  /** Whether one more connection would exceed the limit. A call with a slot can only find that while a connection is lent. */
  get isFull(): boolean {
    return this.#open.length + this.#opening >= this.#size;
  }

  /** Whether a call has waited in vain for a busy connection, and none has come back since. They may all be dead. */
  get isStalled(): boolean {
    return this.#isStalled;
  }

  get #open(): Connection[] {
    return this.#all.filter(({ isOpen }) => isOpen);
  }

  /** @throws EngineUnavailableError if no slot becomes free in time */
  async enter(): Promise<void> {
    if (this.#free > 0) {
      this.#free -= 1;
      return;
    }
    const { promise: admitted, resolve: admit } = Promise.withResolvers<void>();
    this.#waitingForSlot.add(admit);
    await within(this.#clock, RESPONSE_TIMEOUT_MS, admitted);
    if (this.#waitingForSlot.delete(admit))
      throw notConnected(`no free connection within ${RESPONSE_TIMEOUT_MS} ms`);
  }

  leave(): void {
    const [admit] = this.#waitingForSlot;
    if (admit === undefined) this.#free += 1;
    else if (this.#waitingForSlot.delete(admit)) admit();
  }

  /** Closes an idle connection if opening a new one would exceed the limit. Call it after {@link enter}. */
  makeRoom(): void {
    if (this.idle.length > this.#free) this.idle.shift()?.close();
  }

  async add(opening: Promise<Connection>): Promise<Connection> {
    this.#opening += 1;
    try {
      const connection = await opening;
      this.#all = [...this.#open, connection];
      return connection;
    } finally {
      this.#opening -= 1;
    }
  }

  owns(connection: Connection): boolean {
    return this.#all.includes(connection);
  }

  /** Takes the idle connection that was used last. */
  takeIdle(): Connection | undefined {
    let connection = this.idle.pop();
    while (connection?.isOpen === false) connection = this.idle.pop();
    return connection;
  }

  /**
   * Takes a connection back, even if it has closed.
   *
   * @param mayLend whether it goes to the call that has waited longest in {@link nextReleased}
   */
  release(connection: Connection, mayLend: boolean): void {
    // A call may have opened another one while this one was lent to a renewal.
    if (this.#open.length > this.#size) connection.close();
    if (!connection.isOpen) {
      if (!this.hasOpen) for (const giveUp of this.#waitingForConnection) giveUp(undefined);
      return;
    }
    this.#isStalled = false;
    const [first] = this.#waitingForConnection;
    if (first === undefined || !mayLend) this.idle.push(connection);
    else first(connection);
  }

  /**
   * Waits for a busy connection.
   *
   * @param until ends the wait when it settles
   * @returns `undefined` if the pool has no open connection, or all of them stay busy.
   */
  async nextReleased(timeoutMs: number, until?: Promise<unknown>): Promise<Connection | undefined> {
    if (!this.hasOpen || timeoutMs === 0) return undefined;
    const { promise, resolve } = Promise.withResolvers<Connection | undefined>();
    const end = (connection: Connection | undefined) => {
      this.#waitingForConnection.delete(end);
      resolve(connection);
    };
    const giveUp = () => end(undefined);
    this.#waitingForConnection.add(end);
    until?.then(giveUp, giveUp);
    if ((await within(this.#clock, timeoutMs, promise)) === undefined) this.#isStalled = true;
    giveUp();
    return promise;
  }
}
