import { EngineUnavailableError } from '../../errors/index.ts';
import { type Clock, sleep } from '../../runtime/clock.ts';

/** The methods of a memory engine that can fail in tests. */
export type EngineMethod =
  | 'read'
  | 'list'
  | 'commit'
  | 'openSession'
  | 'keepAlive'
  | 'timesLeft'
  | 'endSession'
  | 'watchEndings'
  | 'forgetSessions'
  | 'raiseVersion';

/**
 * What goes wrong in one call of a memory engine.
 *
 * - `refused`: the operation does not happen. The caller gets an error with the outcome `definite`.
 * - `lost`: the operation happens. The caller gets an error with the outcome `indefinite`, as if the answer was lost.
 * - `silent`: the operation happens, but the caller never gets an answer.
 * - `never`: the operation does not happen, and the caller never gets an answer.
 * - `late`: the caller gets an error with the outcome `indefinite` at once. The operation happens after `delayMs`.
 *
 * `delayMs` delays the operation, and `replyDelayMs` delays the answer. Both are in ms.
 */
export interface Fault {
  readonly kind?: 'refused' | 'lost' | 'silent' | 'never' | 'late';
  readonly delayMs?: number;
  readonly replyDelayMs?: number;
}

/** Lets a memory engine fail, for tests. You can change the faults while the engine is running. */
export class MemoryFaults {
  /** While this is true, the engine refuses every call. */
  unreachable = false;
  /** Chooses the fault for each call. `undefined` means that the call succeeds. */
  onCall: ((method: EngineMethod) => Fault | undefined) | undefined;
  /** Chooses how often a message is delivered: 0 loses the message, 2 delivers it twice. */
  onMessage: ((inbox: string, text: string) => number) | undefined;
  /** @deprecated Use {@link onMessage}. */
  onWake: MemoryFaults['onMessage'];
  /** How often each method was called. */
  readonly calls = new Map<EngineMethod, number>();

  /** Lets only the next call of `method` fail. */
  failNext(method: EngineMethod, fault: Fault): void {
    const before = this.onCall;
    this.onCall = (called) => {
      if (called !== method) return before?.(called);
      this.onCall = before;
      return fault;
    };
  }

  /** Runs `call`, or lets it fail if a fault is set for `method`. */
  async run<T>(method: EngineMethod, clock: Clock, call: () => T): Promise<T> {
    this.calls.set(method, (this.calls.get(method) ?? 0) + 1);
    const fault = this.unreachable ? { kind: 'refused' as const } : this.onCall?.(method);
    if (fault?.kind === 'late') {
      sleep(clock, fault.delayMs ?? 0)
        .then(call)
        .catch(nobodyHears);
      throw lost(method);
    }
    if (fault?.delayMs !== undefined) await sleep(clock, fault.delayMs);
    if (fault?.kind === 'never') return new Promise<never>(() => {});
    if (fault?.kind === 'refused') {
      throw new EngineUnavailableError(`The memory engine refused ${method}, as its faults say.`, 'definite');
    }
    const value = call();
    if (fault?.replyDelayMs !== undefined) await sleep(clock, fault.replyDelayMs);
    if (fault?.kind === 'silent') return new Promise<never>(() => {});
    if (fault?.kind === 'lost') throw lost(method);
    return value;
  }
}

function nobodyHears(): void {}

function lost(method: EngineMethod): EngineUnavailableError {
  return new EngineUnavailableError(
    `The memory engine lost the answer to ${method}, as its faults say.`,
    'indefinite',
  );
}
