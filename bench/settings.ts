import { parseArgs } from 'node:util';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    previous: { type: 'boolean', default: false },
    quick: { type: 'boolean', default: false },
    repeat: { type: 'boolean', default: false },
    database: { type: 'string' },
    pass: { type: 'string' },
  },
});

export const { previous, quick } = values;
/** Whether this process only repeats the comparisons with the previous release, for `speedups.ts`. */
export const isRepeat = values.repeat;
/** A suite for locks, fenced writes or `once` runs once for each of these, in a process of its own. */
export const PASSES = ['warm', 'distant', 'cold'];
export const pass = values.pass ?? 'warm';
/** Whether `--pass` has chosen a single pass. */
export const hasOnePass = values.pass !== undefined;
/** Whether to measure memory, handovers and startups, which a suite only does once. */
export const isMainRun = !isRepeat && pass === 'warm';
export const names = positionals;
export const flags = Object.entries(values)
  .filter(([, value]) => value !== false)
  .map(([name, value]) => (value === true ? `--${name}` : `--${name}=${value}`));

/** Whether a suite that covers several databases should measure this one. */
export function isChosen(database: string): boolean {
  return (values.database ?? database).toLowerCase().split(',').includes(database.toLowerCase());
}

/** Scales a count or a duration down to a fiftieth with `--quick`. */
export function scaled(full: number): number {
  return quick ? Math.ceil(full / 50) : full;
}
