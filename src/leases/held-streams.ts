import { InvalidArgumentError } from '../errors/index.ts';

/** Why a stream did not reach its end. */
export type Failure = { readonly error: unknown } | undefined;

/** What the streams need of their lease. `LockRequest` documents the members. */
interface StreamedLease {
  readonly ended: Promise<void>;
  assertHeld(): void;
}

/** The streams that keep one lease held. */
export class HeldStreams {
  /**
   * Releases the lease after the last stream. If it throws, that stream ends with the error. `undefined` while a work runs, which
   * still needs the lease.
   */
  afterLast: ((failure: Failure) => Promise<void>) | undefined;
  readonly #lease: StreamedLease;
  readonly #onClosed: (() => void)[] = [];
  #open = 0;
  #failure: Failure;

  constructor(lease: StreamedLease) {
    this.#lease = lease;
  }

  get isOpen(): boolean {
    return this.#open > 0;
  }

  /** Calls `listener` when the last of the open streams has ended. */
  onceClosed(listener: () => void): void {
    this.#onClosed.push(listener);
  }

  /** See `Lease.holdUntilEnd`. @throws InvalidArgumentError */
  hold(given: Response | ReadableStream): Response | ReadableStream {
    if (isStream(given)) return this.#watch(given);
    // Frameworks have their own classes of responses.
    if (typeof given?.status !== 'number' || !(given.body === null || isStream(given.body))) {
      const expected =
        'a Response or a ReadableStream (await a promise, and convert a stream of Node with Readable.toWeb)';
      throw new InvalidArgumentError('response', expected, given);
    }
    const { body, status, statusText, headers } = given;
    if (body !== null) return new Response(this.#watch(body), { status, statusText, headers });
    if (!this.isOpen) this.afterLast?.(undefined).catch(nobodyReads);
    return given;
  }

  #watch(source: ReadableStream): ReadableStream {
    if (source.locked) throw new InvalidArgumentError('response', 'one whose body nobody reads yet', source);
    const reader = source.getReader();
    const lease = this.#lease;
    let isOver = false;
    this.#open += 1;
    /** @param cleanUp what the source does at its end, which may still need the lease */
    const end = async (failure: Failure, cleanUp?: () => Promise<void>) => {
      if (isOver) return;
      isOver = true;
      this.#failure ??= failure;
      if (cleanUp !== undefined) await Promise.race([cleanUp().catch(nobodyReads), lease.ended]);
      this.#open -= 1;
      if (this.isOpen) return;
      for (const listener of this.#onClosed.splice(0)) listener();
      await this.afterLast?.(this.#failure);
    };
    const stop = (error: unknown) => end({ error }, () => reader.cancel(error)).catch(nobodyReads);
    return new ReadableStream(
      {
        start: (controller) => {
          const fail = (error: unknown) => {
            if (isOver) return;
            controller.error(error);
            void stop(error);
          };
          lease.ended.then(() => lease.assertHeld()).catch(fail);
          // A source can fail while nobody reads.
          reader.closed.catch(fail);
        },
        pull: async (controller) => {
          const { done, value } = await reader.read();
          if (isOver) return;
          // The timers of the lease may be late. If this throws, `ended` follows.
          lease.assertHeld();
          if (!done) return controller.enqueue(value);
          // The reader sees the end only after the release. So its next request finds the lock free.
          await end(undefined);
          controller.close();
        },
        cancel: (reason) => stop(reason ?? new DOMException('The stream was cancelled.', 'AbortError')),
      },
      { highWaterMark: 0 },
    );
  }
}

function isStream(value: unknown): value is ReadableStream {
  return typeof (value as ReadableStream | undefined)?.getReader === 'function';
}

function nobodyReads(): void {}
