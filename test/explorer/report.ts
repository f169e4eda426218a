/** Collects what the search of one scenario has found, and prints it. */
import { formatRace } from './race.ts';
import { type Result, run } from './run.ts';
import type { Target } from './scenarios/index.ts';
import type { Schedule } from './schedule.ts';
import { textOf, type Visit } from './search.ts';

/** Prints the steps of a run. A tab separates the name of a message from its payload. */
export function printTimeline({ timeline }: Result, hasPayloads: boolean): void {
  const text = timeline.last(Number.POSITIVE_INFINITY);
  console.log(hasPayloads ? text : text.replace(/\t.*/g, ''));
}

export class Report {
  schedules = 0;
  /** The shortest schedule for each violation, and how many schedules end in it. */
  readonly violations = new Map<string, { shortest: Schedule; count: number }>();
  readonly #target: Target;
  /** How many schedules have needed each exception. */
  readonly #exceptions = new Map<string, number>();
  readonly #startMs = performance.now();

  constructor(target: Target) {
    this.#target = target;
  }

  get seconds(): number {
    return (performance.now() - this.#startMs) / 1000;
  }

  add({ schedule, result: { violation, exceptions } }: Visit): void {
    this.schedules += 1;
    for (const each of exceptions) this.#exceptions.set(each, (this.#exceptions.get(each) ?? 0) + 1);
    if (violation === undefined) return;
    const { shortest = schedule, count = 0 } = this.violations.get(violation) ?? {};
    const isShorter =
      (schedule.length - shortest.length || textOf(schedule).length - textOf(shortest).length) < 0;
    this.violations.set(violation, { shortest: isShorter ? schedule : shortest, count: count + 1 });
  }

  /** Prints one line with the size of the search so far. */
  printStatus(status: string): void {
    console.log(
      `${this.#target.name}: ${this.schedules} schedules in ${this.seconds.toFixed(1)} s, ${status}`,
    );
  }

  /** Prints the exceptions, and each violation as a race that can be saved in `races`, followed by its timeline. */
  async printFindings(mutants: readonly string[], hasPayloads: boolean): Promise<void> {
    for (const [exception, count] of this.#exceptions) console.log(`  allowed in ${count}: ${exception}`);
    for (const [breaks, { shortest: schedule, count }] of this.violations) {
      console.log(`\n# A promise is broken in ${count} of the schedules. This is the shortest.`);
      console.log(`${formatRace({ target: this.#target.name, schedule, mutants, breaks })}\n`);
      printTimeline(await run(this.#target, schedule, { hasTimeline: true }), hasPayloads);
      console.log();
    }
  }
}
