import { parseArgs } from 'node:util';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { previous: { type: 'boolean', default: false }, quick: { type: 'boolean', default: false } },
});

export const { previous, quick } = values;
export const names = positionals;
export const flags = process.argv.slice(2).filter((argument) => argument.startsWith('--'));

/** A count or a duration. With `--quick`, it is a fiftieth. */
export function scaled(full: number): number {
  return quick ? Math.ceil(full / 50) : full;
}
