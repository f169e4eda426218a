import type { ClientDuplexStream } from '@grpc/grpc-js';
import type { Timer } from '../../runtime/clock.ts';
import { endOf } from '../key-ranges.ts';
import { leaveToReconnection, Reconnection } from '../reconnection.ts';
import type { EtcdConnection, Method } from './connection.ts';
import {
  decodeWatch,
  encodeWatch,
  type KeyValue,
  type WatchRequest,
  type WatchResponse,
} from './messages.ts';

const watchMethod: Method<WatchRequest, WatchResponse> = {
  path: '/etcdserverpb.Watch/Watch',
  encode: encodeWatch,
  decode: decodeWatch,
};

/**
 * How often to check that the stream still works, in ms. If nothing arrives for two and a half times as long, the stream is
 * closed.
 */
const PROBE_MS = 1000;

export interface Watched {
  readonly prefix: string;
  readonly only: 'puts' | 'deletes';
  readonly onEvent: (kv: KeyValue) => void;
  /** Called when the watch begins, and whenever changes may have been missed. */
  readonly onGap?: () => void;
}

interface Watch extends Watched {
  readonly id: number;
  /** The next revision whose changes are reported. 0 means: only changes from now on. */
  next: number;
  /** Resolves when the watch is active, or when it is clear that etcd cannot be reached. */
  readonly ready: PromiseWithResolvers<void>;
}

/**
 * All watches of an engine, which share one stream. If the stream breaks, a new stream is opened. Each watch then continues with
 * the first change that it has not reported yet.
 */
export class Watches {
  readonly #connection: EtcdConnection;
  readonly #watches = new Map<number, Watch>();
  #stream: ClientDuplexStream<WatchRequest, WatchResponse> | undefined;
  readonly #reconnection: Reconnection<void>;
  #lastId = 0;
  #lastResponseMs = 0;
  #wasRejected = false;
  #timer: Timer | undefined;

  constructor(connection: EtcdConnection) {
    this.#connection = connection;
    this.#reconnection = new Reconnection({
      clock: connection.clock,
      open: () => this.#open(),
      isNeeded: () => this.#watches.size > 0,
    });
  }

  /**
   * Reports changes of keys that start with a prefix. `ready` resolves when the watch is active, or when etcd cannot be reached.
   */
  watch(watched: Watched): { ready: Promise<void>; stop: () => void } {
    this.#lastId += 1;
    const watch: Watch = { ...watched, id: this.#lastId, next: 0, ready: Promise.withResolvers<void>() };
    this.#watches.set(watch.id, watch);
    if (this.#stream === undefined) this.#reconnection.get().catch(leaveToReconnection);
    else this.#create(this.#stream, watch);
    return { ready: watch.ready.promise, stop: () => this.#stop(watch.id) };
  }

  close(): void {
    for (const { ready } of this.#watches.values()) ready.resolve();
    this.#watches.clear();
    this.#timer?.cancel();
    if (this.#stream === undefined) return;
    this.#stream.cancel();
    this.#stream = undefined;
    this.#reconnection.lost();
  }

  #stop(id: number): void {
    this.#watches.get(id)?.ready.resolve();
    if (!this.#watches.delete(id)) return;
    if (this.#watches.size === 0) this.close();
    else this.#stream?.write({ cancel: id });
  }

  async #open(): Promise<void> {
    const stream = await this.#connection.stream(watchMethod).catch((error) => {
      this.#resolveAllReady();
      throw error;
    });
    this.#stream = stream;
    this.#lastResponseMs = this.#connection.clock.monotonicMs();
    stream.on('data', (response: WatchResponse) => this.#onResponse(stream, response));
    stream.on('error', () => this.#ended(stream));
    stream.on('end', () => this.#ended(stream));
    for (const watch of this.#watches.values()) this.#create(stream, watch);
    this.#probeLater(stream);
    // All watches may have been stopped while the stream was opened. Then close the stream again.
    if (this.#watches.size === 0) this.close();
  }

  #create(stream: ClientDuplexStream<WatchRequest, WatchResponse>, { id, prefix, next, only }: Watch): void {
    stream.write({ create: { id, key: prefix, end: endOf(prefix), since: next, only } });
  }

  #onResponse(stream: ClientDuplexStream<WatchRequest, WatchResponse>, response: WatchResponse): void {
    if (stream !== this.#stream) return;
    this.#lastResponseMs = this.#connection.clock.monotonicMs();
    const watch = this.#watches.get(response.id);
    if (response.created && response.canceled && response.compactRevision === 0)
      this.#onRejected(stream, response);
    else if (watch !== undefined) this.#dispatch(stream, watch, response);
  }

  #dispatch(
    stream: ClientDuplexStream<WatchRequest, WatchResponse>,
    watch: Watch,
    response: WatchResponse,
  ): void {
    if (response.created && !response.canceled) {
      const isNew = watch.next === 0;
      if (isNew) watch.next = response.revision + 1;
      this.#wasRejected = false;
      watch.ready.resolve();
      if (isNew) watch.onGap?.();
    }
    for (const kv of response.kvs) {
      watch.next = kv.modRevision + 1;
      watch.onEvent(kv);
    }
    if (!response.canceled) return;
    // Some changes are lost. Continue with the oldest revision that etcd still has, or with new changes if etcd does not report
    // a revision.
    watch.next = response.compactRevision;
    watch.onGap?.();
    if (response.compactRevision > 0) this.#create(stream, watch);
    else stream.cancel();
  }

  /**
   * Called when etcd rejects a watch. Perhaps the authentication token has expired, or the user has no permission. etcd does
   * not always say which of the two it is.
   */
  #onRejected(
    stream: ClientDuplexStream<WatchRequest, WatchResponse>,
    { cancelReason }: WatchResponse,
  ): void {
    const aboutToken = /auth token|auth store is old|user name is empty|permission denied/.test(cancelReason);
    const outdated = aboutToken && !this.#wasRejected;
    this.#wasRejected = true;
    if (aboutToken) this.#connection.forgetToken();
    // Create all watches again with a new token. Until then, callers continue to wait for `ready`.
    if (outdated) this.#stream = undefined;
    stream.cancel();
    if (!outdated) return;
    this.#reconnection.lost();
    this.#reconnection.get().catch(leaveToReconnection);
  }

  #ended(stream: ClientDuplexStream<WatchRequest, WatchResponse>): void {
    if (this.#stream !== stream) return;
    this.#stream = undefined;
    this.#connection.useNextMember();
    this.#resolveAllReady();
    this.#reconnection.lost();
  }

  #resolveAllReady(): void {
    for (const { ready } of this.#watches.values()) ready.resolve();
  }

  #probeLater(stream: ClientDuplexStream<WatchRequest, WatchResponse>): void {
    this.#timer?.cancel();
    this.#timer = this.#connection.clock.setTimer(
      PROBE_MS,
      () => {
        if (this.#stream !== stream) return;
        const silentMs = this.#connection.clock.monotonicMs() - this.#lastResponseMs;
        if (silentMs > 2.5 * PROBE_MS) stream.cancel();
        else stream.write({ progress: true });
        this.#probeLater(stream);
      },
      { keepProcess: false },
    );
  }
}
