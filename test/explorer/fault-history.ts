/** Remembers whom the faults of a run have affected, so that one user's fault can't excuse what goes wrong for another. */
import type { Process } from './scheduler.ts';

/** The two ends of a message, or a process that is paused. */
type Place = readonly Process[];

export class FaultHistory {
  readonly #time: { readonly nowMs: number };
  readonly #faults: { readonly place: Place; readonly startMs: number; endMs?: number }[] = [];
  readonly #losses: { readonly place: Place; readonly atMs: number }[] = [];

  constructor(time: { readonly nowMs: number }) {
    this.#time = time;
  }

  get hasLostMessages(): boolean {
    return this.#losses.length > 0;
  }

  /** @returns a function to call when the fault ends */
  begin(place: Place): () => void {
    const fault = { place, startMs: this.#time.nowMs, endMs: undefined };
    this.#faults.push(fault);
    return () => {
      fault.endMs = this.#time.nowMs;
    };
  }

  /** Records that a message was lost or a connection has failed, as opposed to being slow. */
  noteLoss(place: Place): void {
    // Pawl also hangs up by itself, for example on a server that stops, and that must do no harm.
    if (this.#faults.length > 0) this.#losses.push({ place, atMs: this.#time.nowMs });
  }

  /** How long each fault that affects this user has lasted so far. */
  durationsFor(user: Process): number[] {
    return this.#faults
      .filter(({ place }) => affects(place, user))
      .map(({ startMs, endMs = this.#time.nowMs }) => endMs - startMs);
  }

  hasLossFor(user: Process, sinceMs: number): boolean {
    return this.#losses.some(({ place, atMs }) => atMs >= sinceMs && affects(place, user));
  }
}

function affects(place: Place, user: Process): boolean {
  return place.includes(user) || place.every(({ isUser }) => !isUser);
}
