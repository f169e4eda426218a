import { createHash, randomInt } from 'node:crypto';
import type { ClientDuplexStream } from '@grpc/grpc-js';
import { EngineUnavailableError } from '../../errors/index.ts';
import type { Clock, Timer } from '../../runtime/clock.ts';
import { RESPONSE_TIMEOUT_MS } from '../failures.ts';
import { MAX_SILENCE_MS } from '../last-response.ts';
import type { EtcdConnection, Method } from './connection.ts';
import { codeOf, STATUS } from './failures.ts';
import {
  decodeKeepAlive,
  decodeLeaseGrant,
  decodeTimeToLive,
  encodeLeaseGrant,
  encodeLeaseId,
} from './messages.ts';

/** etcd has no lease with this id. */
export const NO_LEASE = STATUS.NOT_FOUND;
/** A lease with this id already exists. */
const LEASE_EXISTS = STATUS.FAILED_PRECONDITION;
/** etcd measures the time of leases in whole seconds. */
const SECOND_MS = 1000;
/** How long to wait for a response on the shared stream of renewals, in ms. After that, the stream is closed. */
const SILENCE_MS = 500;
/** The number of short timers that measure the wait for a response. See {@link RenewalStream}. */
const SLICES = 5;
const grantMethod: Method<{ id: number; ttlSeconds: number }, { id: number; ttlSeconds: number }> = {
  path: '/etcdserverpb.Lease/LeaseGrant',
  encode: encodeLeaseGrant,
  decode: decodeLeaseGrant,
};
export const revokeMethod: Method<number, true> = {
  path: '/etcdserverpb.Lease/LeaseRevoke',
  encode: encodeLeaseId,
  decode: () => true,
};
const timeToLiveMethod: Method<number, { id: number; ttlSeconds: number }> = {
  path: '/etcdserverpb.Lease/LeaseTimeToLive',
  encode: encodeLeaseId,
  decode: decodeTimeToLive,
};
const keepAliveMethod: Method<number, { id: number; ttlSeconds: number }> = {
  path: '/etcdserverpb.Lease/LeaseKeepAlive',
  encode: encodeLeaseId,
  decode: decodeKeepAlive,
};

/**
 * The id of the etcd lease that belongs to a session. It is a hash of the session's id, so any engine can compute it. The hash
 * has 48 bits, so two sessions practically never get the same lease.
 */
export function leaseOf(session: string): number {
  return createHash('sha256').update(session).digest().readUIntBE(0, 6) * 16 + 1;
}

/**
 * Creates a lease. Does nothing if the lease already exists, for example because the response to an earlier attempt was lost.
 *
 * @returns the TTL that etcd grants, in ms. It is at least `ttlMs`.
 * @throws EngineUnavailableError
 */
export async function grantLease(connection: EtcdConnection, id: number, ttlMs: number): Promise<number> {
  const ttlSeconds = Math.ceil(ttlMs / SECOND_MS);
  try {
    return (await connection.call(grantMethod, { id, ttlSeconds }, true)).ttlSeconds * SECOND_MS;
  } catch (error) {
    if (codeOf(error) === LEASE_EXISTS) return ttlMs;
    throw error;
  }
}

/** The time until a lease expires, in ms. 0 or less if the lease does not exist. @throws EngineUnavailableError */
export async function timeLeft(connection: EtcdConnection, id: number): Promise<number> {
  return (await connection.call(timeToLiveMethod, id, true)).ttlSeconds * SECOND_MS;
}

type Stream = ClientDuplexStream<number, { id: number; ttlSeconds: number }>;

/** A gRPC stream that renews leases. etcd responds to the requests in order. If a response takes too long, the stream is closed. */
class RenewalStream {
  readonly #stream: Stream;
  readonly #clock: Clock;
  readonly #silenceMs: number;
  readonly #onEnd: () => void;
  readonly #waiting: PromiseWithResolvers<boolean>[] = [];
  #timer: Timer | undefined;
  #failure: EngineUnavailableError | undefined;

  constructor(stream: Stream, clock: Clock, silenceMs: number, onEnd: () => void) {
    this.#stream = stream;
    this.#clock = clock;
    this.#silenceMs = silenceMs;
    this.#onEnd = onEnd;
    stream.on('data', ({ ttlSeconds }: { ttlSeconds: number }) => {
      this.#waiting.shift()?.resolve(ttlSeconds > 0);
      this.#watch();
    });
    stream.on('error', (error) => this.end(error.message));
    stream.on('end', () => this.end('the stream ended'));
  }

  renew(id: number): Promise<boolean> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const renewal = Promise.withResolvers<boolean>();
    this.#waiting.push(renewal);
    this.#stream.write(id);
    if (this.#waiting.length === 1) this.#watch();
    return renewal.promise;
  }

  end(why: string): void {
    if (this.#failure !== undefined) return;
    const message = `etcd did not renew a session: ${why}. Pawl retries until the session ends.`;
    this.#failure = new EngineUnavailableError(message, 'indefinite');
    this.#timer?.cancel();
    this.#stream.cancel();
    for (const { reject } of this.#waiting.splice(0)) reject(this.#failure);
    this.#onEnd();
  }

  /**
   * Waits for the next response with several short timers, one after the other. If the process is paused, only one of them can
   * end meanwhile. So there is still time to read responses that have arrived during the pause.
   */
  #watch(slicesLeft = SLICES): void {
    this.#timer?.cancel();
    if (this.#waiting.length === 0) return;
    const next = () => {
      if (slicesLeft > 1) this.#watch(slicesLeft - 1);
      else this.end(`no response within ${this.#silenceMs} ms`);
    };
    this.#timer = this.#clock.setTimer(this.#silenceMs / SLICES, next, { keepProcess: false });
  }
}

/**
 * Renews all leases over one shared stream.
 *
 * etcd responds to the requests of a stream in order. If a lease has expired, etcd responds only after it has revoked the
 * lease. A broken member does not respond at all. So if a response takes too long, the lease is renewed again over a separate
 * stream.
 */
export class Renewals {
  readonly #connection: EtcdConnection;
  #shared: Promise<RenewalStream> | undefined;
  #idleTimer: Timer | undefined;

  constructor(connection: EtcdConnection) {
    this.#connection = connection;
  }

  /** Renews a lease for its whole TTL. @returns false if the lease does not exist. @throws EngineUnavailableError */
  async renew(id: number): Promise<boolean> {
    this.#idleTimer?.cancel();
    // Close the stream when it is idle, because gRPC keeps pinging while a stream is open, and a gateway may drop it.
    this.#idleTimer = this.#connection.clock.setTimer(MAX_SILENCE_MS, () => this.close(), {
      keepProcess: false,
    });
    try {
      this.#shared ??= this.#open(SILENCE_MS);
      return await (await this.#shared).renew(id);
    } catch {
      const own = await this.#open(RESPONSE_TIMEOUT_MS);
      try {
        return await own.renew(id);
      } finally {
        own.end('it was answered');
      }
    }
  }

  /** Ends the shared stream. */
  close(): void {
    this.#idleTimer?.cancel();
    this.#shared?.then((stream) => stream.end('its stream was closed')).catch(() => {});
    this.#shared = undefined;
  }

  #open(silenceMs: number): Promise<RenewalStream> {
    const { clock } = this.#connection;
    const opened = this.#connection.stream(keepAliveMethod).then((stream) => {
      return new RenewalStream(stream, clock, silenceMs, () => {
        if (this.#shared !== opened) return;
        this.#shared = undefined;
        this.#connection.useNextMember();
      });
    });
    opened.catch(() => {
      if (this.#shared === opened) this.#shared = undefined;
    });
    return opened;
  }
}

/**
 * Creates leases for keys that must expire after some time. Keys share a lease, which is never renewed. After half of its TTL,
 * new keys get a new lease.
 */
export class ShortLeases {
  readonly #connection: EtcdConnection;
  readonly #ttlMs: number;
  readonly #clock: Clock;
  #lease: Promise<number> | undefined;
  #untilMs = 0;

  /** @param ttlMs longest lifetime of a key, in ms. The shortest lifetime is half of this. */
  constructor(connection: EtcdConnection, ttlMs: number) {
    this.#connection = connection;
    this.#ttlMs = ttlMs;
    this.#clock = connection.clock;
  }

  current(): Promise<number> {
    const nowMs = this.#clock.monotonicMs();
    if (this.#lease === undefined || nowMs >= this.#untilMs) {
      this.#untilMs = nowMs + this.#ttlMs / 2;
      this.#lease = this.#grant();
    }
    return this.#lease;
  }

  /**
   * Call this if the lease has expired too early, for example because this machine was asleep. The next call of {@link current}
   * creates a new lease.
   */
  replace(): void {
    this.#lease = undefined;
  }

  async #grant(): Promise<number> {
    try {
      const id = randomInt(1, 2 ** 48 - 1);
      await grantLease(this.#connection, id, this.#ttlMs);
      return id;
    } catch (error) {
      this.#lease = undefined;
      throw error;
    }
  }
}
