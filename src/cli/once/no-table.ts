import { DEFAULT_TABLE } from '../../once/sql/table.ts';
import { storeName } from '../stores/store.ts';

/** What the commands say about a database without records of `once`, which is usually not the one that the user meant. */
export function noTableText({
  db,
  table = DEFAULT_TABLE,
}: {
  readonly db: string;
  readonly table?: string | undefined;
}): string {
  return `There is no ${table} in ${storeName({ db })} yet. Are --db and --table right?`;
}
