import { parseArgs } from 'node:util';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    previous: { type: 'boolean', default: false },
    quick: { type: 'boolean', default: false },
    repeat: { type: 'boolean', default: false },
    database: { type: 'string' },
  },
});

export const { previous, quick } = values;
/** Whether this process only repeats the comparisons with the previous release, for `speedups.ts`. */
export const isRepeat = values.repeat;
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
