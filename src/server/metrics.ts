import { remember } from '../collections/caches.ts';
import { isPawlError } from '../errors/index.ts';
import { Activity } from './overview/activity.ts';
import { ANYBODY, type Principal } from './principal.ts';

type Labels = Readonly<Record<string, string>>;

/** A Prometheus metric. Its number of series must have a limit that doesn't depend on the names that clients choose. */
class Metric {
  readonly #head: string;
  readonly #samples: (reader: Principal) => readonly string[];

  constructor(name: string, help: string, type: string, samples: (reader: Principal) => readonly string[]) {
    this.#head = `# HELP ${name} ${help}\n# TYPE ${name} ${type}`;
    this.#samples = samples;
  }

  text(reader: Principal): string {
    return [this.#head, ...this.#samples(reader)].join('\n');
  }
}

class Counter extends Metric {
  readonly #values: Map<string, number>;

  /** @param initialLabels the label values that are reported as 0 before their first increment. */
  constructor(name: string, help: string, label?: string, initialLabels: readonly string[] = ['']) {
    const values = new Map(initialLabels.map((value) => [value, 0]));
    const labelled = (value: string) => (label === undefined ? name : `${name}{${label}="${value}"}`);
    super(name, help, 'counter', () => [...values].map(([value, count]) => `${labelled(value)} ${count}`));
    this.#values = values;
  }

  /** The sum over all labels. */
  get total(): number {
    return [...this.#values.values()].reduce((sum, value) => sum + value, 0);
  }

  add(count = 1, label = ''): void {
    this.#values.set(label, (this.#values.get(label) ?? 0) + count);
  }
}

class Histogram extends Metric {
  readonly bounds: readonly number[];
  /** How many values are in each bucket. The last number counts the values above all buckets. */
  readonly #counts: number[];
  #sum = 0;

  /** @param bounds the upper bounds of the buckets, in ascending order. */
  constructor(name: string, help: string, bounds: readonly number[]) {
    super(name, help, 'histogram', () => {
      let count = 0;
      const lines = this.#counts.map((inBucket, i) => {
        count += inBucket;
        return `${name}_bucket{le="${bounds[i] ?? '+Inf'}"} ${count}`;
      });
      return [...lines, `${name}_sum ${this.#sum}`, `${name}_count ${count}`];
    });
    this.bounds = bounds;
    this.#counts = new Array(bounds.length + 1).fill(0);
  }

  get counts(): readonly number[] {
    return [...this.#counts];
  }

  observe(value: number): void {
    let i = 0;
    while (i < this.bounds.length && value > (this.bounds[i] ?? 0)) i += 1;
    this.#counts[i] = (this.#counts[i] ?? 0) + 1;
    this.#sum += value;
  }
}

/**
 * Upper bounds of the buckets for durations, in seconds. The smallest fit a fast write to the store, the largest a long wait for
 * a lock.
 */
const SECONDS = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 600,
];
const SIZES = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512];
const REASONS = ['released', 'cancelled', 'broken', 'closed', 'expired'];
const CODES = [
  'PAWL_HELD',
  'PAWL_ENGINE_UNAVAILABLE',
  'PAWL_LIMIT',
  'PAWL_UNAUTHENTICATED',
  'PAWL_FORBIDDEN',
];

/** The longest time from the release of a lock to its next grant that the metrics count, in ms. */
const HANDOVER_TIMEOUT_MS = 1000;
/** The maximum number of released locks to remember until their next grant. */
const MAX_RELEASES = 1000;

export class ServerMetrics {
  readonly grants = new Counter('pawl_grants_total', 'Locks that were granted.');
  readonly waits = new Counter('pawl_waits_total', 'Acquire requests that had to wait in a queue.');
  readonly endedRequests = new Counter(
    'pawl_endings_total',
    'Leases and waits that ended, by reason.',
    'reason',
    REASONS,
  );
  readonly refused = new Counter('pawl_refused_total', 'Requests that failed, by error code.', 'code', CODES);
  readonly orphans = new Counter(
    'pawl_orphans_total',
    'Leases and waiters that were cleaned up because no client was tracking them.',
  );
  readonly storeErrors = new Counter(
    'pawl_store_errors_total',
    'Requests, health checks and reads on this server that failed because the store was unavailable.',
  );
  readonly acquireSeconds = new Histogram(
    'pawl_acquire_seconds',
    'Time to acquire a lock, including the wait in the queue.',
    SECONDS,
  );
  readonly handoverSeconds = new Histogram(
    'pawl_handover_seconds',
    'Time from releasing a lock until the next waiter gets it, if both use this server.',
    SECONDS,
  );
  readonly commitSeconds = new Histogram('pawl_commit_seconds', 'Latency of a commit to the store.', SECONDS);
  readonly batchSize = new Histogram(
    'pawl_batch_size',
    'Number of conditional writes in each commit.',
    SIZES,
  );
  readonly activity: Activity;
  readonly #gauges: Metric[] = [];
  /** When each lock was released, in ms of the monotonic clock. The oldest release comes first. */
  readonly #releasedAtMs = new Map<string, number>();
  connections = 0;

  /** @param nowMs the current time of the monotonic clock, in ms. */
  constructor(nowMs: number) {
    const totals = () => ({ grants: this.grants.total, waits: this.acquireSeconds.counts });
    this.activity = new Activity(totals, this.acquireSeconds.bounds, nowMs);
    this.addGauge('pawl_connections', 'Open WebSocket connections.', () => this.connections);
  }

  granted(locks: number, fromMs: number, nowMs: number): void {
    this.activity.beforeGrant(nowMs, nowMs - fromMs);
    this.grants.add(locks);
    this.acquireSeconds.observe((nowMs - fromMs) / 1000);
  }

  /** Notes that a lock was released, to measure how fast the next client in the queue gets it. */
  released(lock: string, nowMs: number): void {
    remember(this.#releasedAtMs, lock, nowMs, MAX_RELEASES);
  }

  /** Notes that a client got a lock after it had waited in the queue. */
  handedOver(lock: string, nowMs: number): void {
    const tookMs = nowMs - (this.#releasedAtMs.get(lock) ?? Number.NEGATIVE_INFINITY);
    if (tookMs <= HANDOVER_TIMEOUT_MS) this.handoverSeconds.observe(tookMs / 1000);
    this.#releasedAtMs.delete(lock);
  }

  /** Counts the error if it says that the store is unavailable. */
  noteFailure(error: unknown, nowMs: number): void {
    if (!isPawlError(error) || error.code !== 'PAWL_ENGINE_UNAVAILABLE') return;
    this.activity.storeFailed(nowMs);
    this.storeErrors.add();
  }

  /** @param read returns `undefined` if the value is not known */
  addGauge(name: string, help: string, read: () => number | undefined): void {
    const samples = () => {
      const value = read();
      return value === undefined ? [] : [`${name} ${value}`];
    };
    this.#gauges.push(new Metric(name, help, 'gauge', samples));
  }

  /** Adds a gauge that has a value for each `state`. */
  addStateGauge(name: string, help: string, read: () => Readonly<Record<string, number>> | undefined): void {
    this.addLabeledGauge(name, help, () =>
      Object.entries(read() ?? {}).map(([state, value]) => [{ state }, value]),
    );
  }

  /** Adds a gauge whose series may depend on who scrapes it. */
  addLabeledGauge(
    name: string,
    help: string,
    read: (reader: Principal) => readonly [Labels, number][],
  ): void {
    const samples = (reader: Principal) =>
      read(reader).map(([labels, value]) => `${name}${labelsText(labels)} ${value}`);
    this.#gauges.push(new Metric(name, help, 'gauge', samples));
  }

  /** All metrics in the text format of Prometheus, version 0.0.4. */
  text(reader = ANYBODY): string {
    const metrics = Object.values(this).filter((value) => value instanceof Metric);
    return `${[...metrics, ...this.#gauges].map((metric) => metric.text(reader)).join('\n')}\n`;
  }
}

function labelsText(labels: Labels): string {
  const pairs = Object.entries(labels).map(
    ([label, value]) => `${label}="${value.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')}"`,
  );
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}
