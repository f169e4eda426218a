import { StaleTokenError } from '../../errors/fence-errors.ts';
import type { LeaseLostError } from '../../errors/index.ts';
import { restate } from '../../errors/restate.ts';
import type { ResponseOf } from '../../protocol/calls.ts';
import { TOKEN_FLOOR_COMMAND } from '../../protocol/incidents.ts';
import type { GrantedLock, LockService } from '../../protocol/service.ts';
import { type Clock, within } from '../../runtime/clock.ts';
import type { Token } from '../../tokens/token.ts';
import type { Emitter } from '../events.ts';

/** How long `close()`, or a call that is about to throw, waits for the store to record a rejected write, in ms. */
const REPORT_TIMEOUT_MS = 1000;
const MAX_REMEMBERED = 1000;

interface Context {
  readonly service: LockService;
  readonly clock: Clock;
  readonly emitter: Emitter;
}

type Cause = ResponseOf<'noteRefusal'>;

interface StoreReport {
  readonly highest: Token | undefined;
  /** The store's explanation for the rejection, or `undefined` if it didn't respond. */
  readonly cause: Promise<Cause | undefined>;
}

/**
 * Reports one client's rejected writes. Each emits an event, and the first of each grant is also recorded in the store.
 *
 * A fence can't tell whether there is a newer holder or the store's tokens have gone backwards, and the client may not know yet
 * that its lease is lost. Only the store knows, so its response determines the error's message.
 */
export class RejectedWrites {
  readonly #context: Context;
  readonly #reports = new WeakMap<GrantedLock, StoreReport>();
  readonly #inFlight = new Set<Promise<unknown>>();
  readonly #explaining = new WeakMap<StaleTokenError, Promise<void>>();
  /** Fence tokens that are known to be ahead of the store. Further rejections by them can say so without waiting for it. */
  readonly #tokensAhead = new Set<Token>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** @param isHeld whether the client counts the lease as held */
  report(grant: GrantedLock, error: StaleTokenError | LeaseLostError, isHeld = false): void {
    const { name, token } = grant;
    const isStale = error instanceof StaleTokenError;
    // Report to the store before emitting the event, because a listener may close the client.
    const report =
      this.#reports.get(grant) ?? this.#reportToStore(grant, isStale && isHeld ? error.highest : undefined);
    if (isStale && isHeld && report.highest === error.highest) this.#explain(error, report);
    this.#context.emitter.emit('writeRefused', { name, token, by: isStale ? 'fence' : 'client', error });
  }

  /** Throws `error`. For a stale token, it first waits for the store's explanation, which may change the message. */
  readonly rethrow = async (error: unknown): Promise<never> => {
    await this.explained(error);
    throw error;
  };

  /** Waits briefly for the store to explain `error`. Returns `undefined` if there is nothing to wait for. */
  explained(error: unknown): Promise<unknown> | undefined {
    if (!(error instanceof StaleTokenError)) return undefined;
    const explaining = this.#explaining.get(error);
    this.#explaining.delete(error);
    return explaining && within(this.#context.clock, REPORT_TIMEOUT_MS, explaining);
  }

  /** Waits for the reports in flight, because a program often exits right after a rejected write. */
  async flush(): Promise<void> {
    if (this.#inFlight.size > 0)
      await within(this.#context.clock, REPORT_TIMEOUT_MS, Promise.all(this.#inFlight));
  }

  #explain(error: StaleTokenError, report: StoreReport): void {
    const { message: laterHolderMessage, highest } = error;
    if (this.#tokensAhead.has(highest)) restate(error, messageOf(error, 'behind'));
    const explaining = report.cause.then((cause) => {
      if (cause === undefined) return;
      restate(error, cause === null ? laterHolderMessage : messageOf(error, cause));
      if (cause !== 'behind') return;
      if (this.#tokensAhead.size >= MAX_REMEMBERED) this.#tokensAhead.clear();
      this.#tokensAhead.add(highest);
    });
    this.#explaining.set(error, explaining);
  }

  #reportToStore(grant: GrantedLock, highest: Token | undefined): StoreReport {
    const { name, token, slot } = grant;
    const cause = this.#context.service
      .ask({ method: 'noteRefusal', name, token, slot, highest })
      // If the store is down, the next rejected write tries again.
      .catch(() => void this.#reports.delete(grant))
      .finally(() => this.#inFlight.delete(cause));
    this.#inFlight.add(cause);
    this.#reports.set(grant, { highest, cause });
    return { highest, cause };
  }
}

function messageOf({ resource, token, highest }: StaleTokenError, cause: NonNullable<Cause>): string {
  const rejected = `"${resource}" refused token ${token}: it has accepted the higher token ${highest}, although this lease is still held.`;
  const remedy = `run "${TOKEN_FLOOR_COMMAND}". If the fence is not in a database, pass its highest token as --at-least.`;
  return cause === 'behind'
    ? `${rejected} The lock store is behind the fence, which can happen after data was restored, moved or copied. This write changed nothing. To fix this for all resources, ${remedy}`
    : `${rejected} Another lock writes this resource too, or the lock store was behind the fence. This write changed nothing. To write, acquire the lock again. If the store stays behind, ${remedy}`;
}
