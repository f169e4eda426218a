import type { LockCall, LockMethod, ResponseOf } from '../protocol/calls.ts';
import type { GrantedLock, Reply } from '../protocol/service.ts';
import type { CallHandler } from './call-handler.ts';
import type { Exchange } from './http/exchange.ts';
import type { Principal } from './principal.ts';
import type { CallSpan } from './tracing.ts';

export type CallResponse = ResponseOf<LockMethod>;

/**
 * One request of a client. Limits, metrics and traces all use this object. For an acquire, the server keeps it as long as the
 * client waits for the lock or holds it.
 */
export class ServerCall implements Reply<CallResponse> {
  readonly handler: CallHandler;
  /** Gets the result after the handler has recorded it. */
  readonly reply: Reply<CallResponse>;
  readonly principal: Principal;
  readonly call: LockCall;
  /** The number that the client gave to this request on a WebSocket. The response has the same number. */
  readonly number: number;
  /** The HTTP request; `undefined` if the request came by WebSocket. */
  readonly exchange: Exchange | undefined;
  /**
   * When the acquire arrived, in ms of the monotonic clock. If the client repeats an acquire that waits, this is the time of the
   * first one.
   */
  fromMs = 0;
  locks = 0;
  /** Whether this is an acquire whose request id the server has not seen before. */
  isNew = false;
  /** Whether this is an acquire that may still be waiting for its lock. */
  waits = false;
  /** Whether the node has responded or failed. Until then, the store may not have a record of this request yet. */
  isSettled = false;
  /** The first lock that this acquire was granted, once the metrics count it. A repeated acquire gets the same grant again. */
  grant: GrantedLock | undefined;
  /** Whether the metrics already count the wait of this acquire. */
  wasQueued = false;
  /** For a renewal over HTTP that looks late to this server: whether the store agrees. */
  wasOverdue: Promise<boolean> | undefined;
  /** For a call that opens a session: stops counting it toward the limit as one that is being opened. */
  endReservation: (() => void) | undefined;
  span: CallSpan | undefined;

  constructor(
    handler: CallHandler,
    reply: Reply<CallResponse>,
    principal: Principal,
    call: LockCall,
    number: number,
    exchange?: Exchange,
  ) {
    this.handler = handler;
    this.reply = reply;
    this.principal = principal;
    this.call = call;
    this.number = number;
    this.exchange = exchange;
  }

  answered(response: CallResponse): void {
    this.handler.answered(this, response);
  }

  failed(error: unknown): void {
    this.handler.failed(this, error);
  }
}
