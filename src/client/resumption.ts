import type { Timer } from '../clock.ts';
import { LeaseLostError, NotHeldError } from '../errors.ts';
import type { Handover } from './handover.ts';
import type { CheckedSettings } from './options.ts';
import { type ClientContext, newRequestId, Request } from './request.ts';
import type { ClientSession } from './session.ts';
import { keepAsking } from './settle.ts';

/** Takes over a lease that another process exported. The client's own session renews the lease from then on. */
export class Resumption extends Request {
  readonly #handover: Handover;
  #timer: Timer | undefined;

  constructor(context: ClientContext, session: ClientSession, handover: Handover, settings: CheckedSettings) {
    super(context, session, newRequestId(), settings, true);
    this.#handover = handover;
  }

  get names(): readonly string[] {
    return [this.#handover.name];
  }

  get isPermit(): boolean {
    return this.#handover.permit === true;
  }

  /**
   * Starts to take over the lease. If this fails, {@link result} rejects with NotHeldError, with LeaseLostError if the TTL or the
   * new session ended first, or with another error from the store.
   */
  override start(): void {
    const { ttlMs } = this.#handover;
    const tooLate = () => this.fail(this.#lost(`no engine answered within its TTL of ${ttlMs} ms`));
    this.#timer = this.context.clock.setTimer(ttlMs, tooLate);
    super.start();
  }

  protected stopWaiting(): void {
    this.#timer?.cancel();
  }

  protected override reject(error: unknown): void {
    super.reject(error === this.session.ended ? this.#lost('its session ended', error) : error);
  }

  #lost(reason: string, cause?: unknown): LeaseLostError {
    return new LeaseLostError(this.#handover.name, this.#handover.token, reason, { cause });
  }

  ask(): void {
    const { name, token, session, request } = this.#handover;
    const { service, clock } = this.context;
    const { owner } = this.settings;
    const grants = [{ name, token }];
    keepAsking(clock, {
      attempt: () =>
        service.ask({
          method: 'transfer',
          session,
          request,
          grants,
          to: this.id,
          owner,
          forget: this.forget,
        }),
      goOn: () => this.isWaiting,
      answered: (answer) => {
        this.leftNothing = answer.kind === 'notHeld';
        if (answer.kind === 'transferred') this.granted(answer.grants);
        else this.fail(new NotHeldError(name, 'the exported lease has expired or was already resumed'));
      },
      failed: (error) => this.fail(error),
    });
  }
}
