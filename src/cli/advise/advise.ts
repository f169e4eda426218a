import { randomBytes } from 'node:crypto';
import type { Engine, EngineGuarantees } from '../../engines/engine.ts';
import { InvalidArgumentError, TtlTooShortError } from '../../errors/index.ts';
import { readFileOf } from '../../input/file.ts';
import { decodeText, linesOf } from '../../input/text.ts';
import { type Clock, repeat, systemClock } from '../../runtime/clock.ts';
import type { Parsed } from '../options.ts';
import { EXIT } from '../output/exit-codes.ts';
import { print } from '../output/terminal.ts';
import { toJson } from '../output/text.ts';
import { withStore } from '../stores/store.ts';
import { confidenceOf } from './confidence.ts';
import { measureHost, quantile, stallsPerOperation } from './measure.ts';
import { priceTtls } from './price.ts';
import { repeatableRandom } from './repeatable-random.ts';
import { type AdviceReport, adviceText } from './report.ts';

/** Enough for a million pauses. Ten times as many would exhaust a small heap. */
const MAX_PAUSES_BYTES = 5 * 2 ** 20;

/** Runs `pawl advise`: measures the pauses of this machine, and advises a TTL. @returns the exit code. */
export async function adviseTtl({ options }: Parsed<'advise'>): Promise<number> {
  const { for: forMs, work: workMs, crashes, pauses, json, db } = options;
  const run = async (engine?: Engine) => {
    const probed = engine && { guarantees: engine.guarantees, ask: roundTrip(engine) };
    const settings = { forMs, workMs, crashRate: crashes, pauses, engine: probed };
    checkTimes(settings);
    const stop = pauses === undefined ? showProgress(systemClock, forMs, process.stderr) : () => {};
    const report = await advise(settings, repeatableRandom()).finally(stop);
    if (json) process.stdout.write(toJson(report));
    else print(adviceText(report));
    return EXIT.ok;
  };
  return db === undefined ? run() : withStore(options, (_pawl, engine) => run(engine));
}

/** @returns a function that writes to the store once. The write takes as long as the renewal of a lease. */
function roundTrip(engine: Engine): () => Promise<unknown> {
  const session = `advise-${randomBytes(12).toString('hex')}`;
  return () => engine.openSession(session, engine.guarantees.minTtlMs * 100);
}

/** Options of {@link advise}. */
export interface AdviseOptions {
  /** How long to measure, in ms, at least 100. */
  readonly forMs: number;
  /** How long a holder works under the lock on average, in ms, at least 1. */
  readonly workMs: number;
  /** The share of holders that die while they hold the lock, 0 to 1. */
  readonly crashRate: number;
  /** The path of a file with measured pauses: one number on each line, in ms. With such a file, this machine is not measured. */
  readonly pauses?: string | undefined;
  readonly ttlsMs?: readonly number[] | undefined;
  /** The store to measure; `undefined` for none. `ask` sends one request to the store and waits for the response. */
  readonly engine?: { readonly guarantees: EngineGuarantees; ask(): Promise<unknown> } | undefined;
}

const TTLS_MS = [100, 250, 500, 1000, 2000, 5000, 10_000, 30_000, 60_000];
/** How long a store takes to notice that a client's session has ended, in ms. Used if the user names no store. */
const SWEEP_MS = 250;
/** How long the renewal of a lease takes, in ms. Used if the user names no store. */
const ROUND_TRIP_MS = 1;
const MIN_MEASUREMENT_MS = 100;

/**
 * Calculates what different TTLs cost on this machine, and advises one. For this, it measures how often and how long programs are
 * paused here, or reads the pauses from a file.
 *
 * @param random returns a random number from 0 up to 1, such as `Math.random`.
 * @throws InvalidArgumentError if an option is out of range, or if the file of pauses is not valid.
 * @throws TtlTooShortError if the store supports none of the TTLs.
 */
export async function advise(options: AdviseOptions, random: () => number): Promise<AdviceReport> {
  const { forMs, workMs, crashRate, engine } = options;
  checkTimes(options);
  if (!(crashRate >= 0 && crashRate <= 1))
    throw new InvalidArgumentError('crashRate', 'from 0 to 1', crashRate);
  const ttlsMs = usableTtls(options.ttlsMs ?? TTLS_MS, options);
  const measured =
    options.pauses === undefined ? await measureHost(forMs, engine && (() => engine.ask())) : null;
  const stalls = measured === null ? readPauses(options.pauses ?? '') : stallsPerOperation(measured, workMs);
  const roundTripMs =
    measured === null ? ROUND_TRIP_MS : quantile(measured.roundTripsMs, 0.5) || ROUND_TRIP_MS;
  const workload = { workMs, crashRate, stallsMs: stalls, roundTripMs };
  const sweepMs = engine?.guarantees.sweepMs ?? SWEEP_MS;
  return {
    workMs,
    crashRate,
    measured,
    stallsMs: {
      count: stalls.length,
      p50: quantile(stalls, 0.5),
      p99: quantile(stalls, 0.99),
      p999: quantile(stalls, 0.999),
      max: quantile(stalls, 1),
    },
    advice: priceTtls(workload, ttlsMs, sweepMs, random),
    sureness: confidenceOf(workload, ttlsMs, sweepMs, random),
  };
}

function checkTimes({ forMs, workMs }: AdviseOptions): void {
  if (!(forMs >= MIN_MEASUREMENT_MS))
    throw new InvalidArgumentError('forMs', `${MIN_MEASUREMENT_MS} ms or more`, forMs);
  if (!(workMs >= 1)) throw new InvalidArgumentError('workMs', '1 ms or more', workMs);
}

function usableTtls(ttlsMs: readonly number[], { engine }: AdviseOptions): readonly number[] {
  const minMs = engine?.guarantees.minTtlMs ?? 1;
  const usable = ttlsMs.filter((ttlMs) => ttlMs >= minMs);
  if (usable.length === 0) {
    throw new TtlTooShortError('ttl', Math.max(...ttlsMs), minMs, engine?.guarantees.engine ?? '');
  }
  return usable;
}

function readPauses(path: string): number[] {
  const invalidFile = (problem: string) =>
    new InvalidArgumentError('pauses', `a file of numbers (${problem})`, path);
  const lines = linesOf(decodeText(readFileOf('--pauses', path, invalidFile, MAX_PAUSES_BYTES), invalidFile));
  const pauses = lines.flatMap((line, i) => {
    if (line.trim() === '') return [];
    const pause = Number(line);
    if (pause >= 0 && Number.isFinite(pause)) return [pause];
    throw new InvalidArgumentError(
      `line ${i + 1} of ${path}`,
      'a number of ms, at least 0, such as 12.5',
      line,
    );
  });
  if (pauses.length === 0) throw new InvalidArgumentError('pauses', 'a file with at least one number', path);
  return pauses;
}

const REFRESH_MS = 1000;
const CLEAR_LINE = '\r\u001b[K';

/**
 * Shows that a measurement is running. In a terminal, it is a line that counts the seconds. In a log, it is one plain line.
 *
 * @param forMs how long the measurement takes, in ms.
 * @returns a function that stops counting and clears the line.
 */
export function showProgress(
  clock: Clock,
  forMs: number,
  stream: { readonly isTTY?: boolean; write(text: string): unknown },
): () => void {
  const all = Math.ceil(forMs / 1000);
  if (stream.isTTY !== true) {
    stream.write(`pawl: Measuring this machine for ${all} s.\n`);
    return () => {};
  }

  const startedAtMs = clock.monotonicMs();
  const show = () => {
    const seconds = Math.min(all, Math.floor((clock.monotonicMs() - startedAtMs) / 1000));
    stream.write(`${CLEAR_LINE}Measuring this machine: ${seconds} of ${all} s`);
  };
  show();
  const timer = repeat(clock, REFRESH_MS, show);
  return () => {
    timer.cancel();
    stream.write(CLEAR_LINE);
  };
}
