import { InvalidArgumentError, isPawlError } from '../errors/index.ts';
import type { Emitter } from '../leases/events.ts';
import type { Clock } from '../runtime/clock.ts';

type Attributes = Record<string, string>;

interface InstrumentOptions {
  /** The help text of the instrument. */
  description?: string;
  /** Its unit, such as `s`. */
  unit?: string;
  /** The bucket boundaries of a histogram. */
  advice?: { explicitBucketBoundaries?: number[] };
}

interface Adder {
  add(value: number, attributes?: Attributes): void;
}

interface Recorder {
  record(value: number, attributes?: Attributes): void;
}

/** The methods that Pawl uses from an `@opentelemetry/api` meter. */
export interface PawlMeter {
  createCounter(name: string, options?: InstrumentOptions): Adder;
  createUpDownCounter(name: string, options?: InstrumentOptions): Adder;
  createHistogram(name: string, options?: InstrumentOptions): Recorder;
  createObservableUpDownCounter(
    name: string,
    options?: InstrumentOptions,
  ): { addCallback(observer: (result: { observe(value: number): void }) => void): void };
}

/** Histogram buckets in seconds. OpenTelemetry's default buckets are meant for milliseconds. */
const BUCKETS_IN_SECONDS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10, 30, 60, 300, 900, 3600];

/** Reports what one client does to a meter. No attribute has the name of a lock, because there can be too many names. */
export class Metering {
  readonly #clock: Clock;
  readonly #pending: Adder;
  readonly #acquireSeconds: Recorder;
  readonly #jobs: Adder;
  /** Stops the reports of held locks, so that the meter does not keep a closed client in memory. */
  readonly close: () => void;

  /** @throws InvalidArgumentError if `meter` does not look like a meter */
  constructor(meter: PawlMeter, clock: Clock, emitter: Emitter, heldLocks: () => number) {
    if (typeof meter?.createCounter !== 'function')
      throw new InvalidArgumentError(
        'meter',
        'an OpenTelemetry meter, such as metrics.getMeter("pawl")',
        meter,
      );
    const counter = (name: string, description: string) => meter.createCounter(name, { description });
    const seconds = (name: string, description: string) =>
      meter.createHistogram(name, {
        description,
        unit: 's',
        advice: { explicitBucketBoundaries: BUCKETS_IN_SECONDS },
      });
    this.#clock = clock;
    this.#pending = meter.createUpDownCounter('pawl.client.acquires.pending', {
      description: 'Acquire requests that are still in progress.',
    });
    this.#acquireSeconds = seconds(
      'pawl.client.acquire.duration',
      'Time from requesting a lock until the request succeeds or fails.',
    );
    this.#jobs = counter('pawl.client.jobs', 'Calls to oncePer, and attempts of every to run a tick.');

    const counters = [
      ['acquired', counter('pawl.client.grants', 'Locks that were granted.')],
      ['queued', counter('pawl.client.waits', 'Locks for which the client joined a queue.')],
      ['atRisk', counter('pawl.client.leases.at_risk', 'Leases that were not renewed for half of the TTL.')],
      ['lost', counter('pawl.client.leases.lost', 'Leases that expired or were force-released.')],
      ['renewFailed', counter('pawl.client.renewals.failed', 'Renewals that failed.')],
      [
        'orphaned',
        counter(
          'pawl.client.orphans',
          "Requests that the client found in the store and canceled because it wasn't tracking them.",
        ),
      ],
    ] as const;
    for (const [event, each] of counters) {
      // `increase` of Prometheus misses the first event of a series that does not start at 0.
      each.add(0);
      emitter.on(event, () => each.add(1));
    }
    const rejected = counter('pawl.client.writes.refused', 'Stale writes that were rejected.');
    for (const by of ['fence', 'client']) rejected.add(0, { by });
    emitter.on('writeRefused', ({ by }) => rejected.add(1, { by }));
    for (const outcome of ['succeeded', 'failed', 'skipped']) this.#jobs.add(0, { outcome });
    const holdSeconds = seconds(
      'pawl.client.hold.duration',
      'Time from acquiring a lock until releasing it.',
    );
    emitter.on('released', ({ heldMs }) => holdSeconds.record(heldMs / 1000));

    this.close = observeHeld(meter, heldLocks);
  }

  acquire(acquiring: Promise<unknown>): void {
    const fromMs = this.#clock.monotonicMs();
    const settled = acquiring.then(
      () => 'granted',
      (error) => (isPawlError(error) ? error.code : 'other'),
    );
    const measure = async () => {
      this.#pending.add(1);
      const outcome = await settled;
      this.#pending.add(-1);
      this.#acquireSeconds.record((this.#clock.monotonicMs() - fromMs) / 1000, { outcome });
    };
    measure().catch(ignoreMeterError);
  }

  /** @returns a new promise, so that a failed job that nobody awaits is still an unhandled rejection */
  job<T extends { readonly ran: boolean }>(running: Promise<T>): Promise<T> {
    running
      .then(
        ({ ran }) => (ran ? 'succeeded' : 'skipped'),
        () => 'failed',
      )
      .then((outcome) => this.#jobs.add(1, { outcome }))
      .catch(ignoreMeterError);
    return running.then();
  }
}

/** An error of the meter must not reach the caller of a lock. */
function ignoreMeterError(): void {}

const HELD_COUNTS_BY_METER = new WeakMap<PawlMeter, Set<() => number>>();

/**
 * Reports the sum over all clients of a meter, because their separate values would replace each other. The callback stays, so
 * that the value goes to 0 after the last client has closed.
 *
 * @returns removes `count` from the sum
 */
function observeHeld(meter: PawlMeter, count: () => number): () => void {
  const counts = HELD_COUNTS_BY_METER.get(meter) ?? new Set();
  if (!HELD_COUNTS_BY_METER.has(meter))
    meter
      .createObservableUpDownCounter('pawl.client.locks.held', { description: 'Locks that are held.' })
      .addCallback((result) => result.observe([...counts].reduce((sum, each) => sum + each(), 0)));
  HELD_COUNTS_BY_METER.set(meter, counts.add(count));
  return () => void counts.delete(count);
}
