import { EngineUnavailableError, type ErrorOutcome, type StoreUnusableError } from '../../errors/index.ts';
import { isError } from '../../runtime/builtins.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { Instance } from './instance.ts';

/**
 * A connection to one Redis server, such as a `Redis` from ioredis. This interface lists only some of its members, so you don't
 * need the types for ioredis.
 */
export interface RedlockClient {
  call(command: string, ...args: (string | number)[]): Promise<unknown>;
}

/** The responses of all servers to one {@link ScriptCall}. */
export interface Votes<T> {
  /** The responses of the servers that agreed. */
  readonly yes: readonly T[];
  /** How many servers voted no, for example because another client has the lock. */
  readonly no: number;
  /** The errors of the servers that failed or did not respond in time. */
  readonly failures: readonly unknown[];
}

/** A script that all servers run, for one lock. */
export interface ScriptCall<T> {
  readonly script: string;
  readonly name: string;
  readonly args: readonly (string | number)[];
  /** Parses a server's response. Returns `undefined` for a no vote. If this function throws, the server counts as failed. */
  readonly read: (response: unknown) => T | undefined;
  /**
   * Whether to wait for the responses of all servers. By default, the wait ends when the missing responses cannot change the
   * result.
   */
  readonly all?: boolean;
}

/** The independent Redis servers of Redlock. Each script is sent to all servers at the same time. */
export class Instances {
  readonly count: number;
  /** More than half of the servers. So any two quorums have at least one server in common. */
  readonly quorum: number;
  readonly #servers: readonly Instance[];
  readonly #clock: Clock;
  readonly #timeoutMs: number;

  /** @param timeoutMs how long to wait for the responses of the servers, in ms. */
  constructor(servers: readonly Instance[], clock: Clock, timeoutMs: number) {
    this.count = servers.length;
    this.quorum = Math.floor(servers.length / 2) + 1;
    this.#servers = servers;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** Runs a script on all servers, and counts their responses. Never rejects. Responses that come too late are ignored. */
  broadcast<T>({ script, name, args, read, all = false }: ScriptCall<T>): Promise<Votes<T>> {
    return new Promise((resolve) => {
      const yes: T[] = [];
      const failures: unknown[] = [];
      let no = 0;
      let over = false;
      const responseCount = () => yes.length + no + failures.length;
      const finish = () => {
        over = true;
        timer.cancel();
        resolve({ yes, no, failures });
      };
      const count = (add: () => void) => {
        if (over) return;
        add();
        const certain = !all && (this.agreed(yes.length) || this.rejected(yes.length, no));
        if (certain || responseCount() === this.count) finish();
      };
      const timer = this.#clock.setTimer(this.#timeoutMs, () => {
        const late = new Error(`no response within ${this.#timeoutMs} ms`);
        while (responseCount() < this.count) failures.push(late);
        finish();
      });
      for (const server of this.#servers) {
        server
          .run(script, name, args)
          .then(read)
          .then(
            (response) =>
              count(() => {
                if (response === undefined) no += 1;
                else yes.push(response);
              }),
            (error) => count(() => failures.push(error)),
          );
      }
    });
  }

  /** Why one of the servers must not be used, if its check has found a reason. */
  get rejection(): StoreUnusableError | undefined {
    return this.#servers.find(({ rejection }) => rejection !== undefined)?.rejection;
  }

  agreed(yes: number): boolean {
    return yes >= this.quorum;
  }

  /** Whether a quorum has responded, with so many no votes that the missing responses can't change the result. */
  rejected(yes: number, no: number): boolean {
    return yes + no >= this.quorum && no > this.count - this.quorum;
  }

  unavailable({ yes, no, failures }: Votes<unknown>, outcome: ErrorOutcome): EngineUnavailableError {
    const reasons = new Set(failures.map((e) => (isError(e) && e.message !== '' ? e.message : String(e))));
    const advice = [...reasons].some((reason) => /^(MOVED|ASK|CROSSSLOT) /.test(reason))
      ? 'Redlock needs independent servers, not the nodes of a Redis Cluster. To keep your locks in a cluster, pass a cluster client to createPawl instead.'
      : 'Check that they are running and accept writes.';
    return new EngineUnavailableError(
      `A quorum is ${this.quorum} of ${this.count} Redis servers, but ${yes.length} agreed, ${no} refused and ${failures.length} failed (${[...reasons].join('; ')}). ${advice}`,
      outcome,
      { cause: new AggregateError(failures) },
    );
  }
}
