import type { Incident } from '../../protocol/incidents.ts';
import type { LockState } from '../../protocol/service.ts';
import { type Cell, type Column, tableLines } from './terminal.ts';
import { ownerText, printable, shortDuration } from './text.ts';

/** How the table of locks is shown. */
export interface LockTableOptions {
  /** The longest line, in columns; `undefined` for no limit. */
  readonly width: number | undefined;
  /** The current time, in ms since the epoch. */
  readonly nowMs: number;
  /** How often each lock was granted per second, as text. If this is missing, the table has no such column. */
  readonly rates?: ReadonlyMap<string, string> | undefined;
  /** Why locks need attention, by name. */
  readonly troubles?: ReadonlyMap<string, readonly Incident[]> | undefined;
}

/** The locks as a table: one line with the titles of the columns, and one line for each lock. */
export function lockTable(
  states: readonly LockState[],
  { width, nowMs, rates, troubles }: LockTableOptions,
): string[] {
  const columns: Column[] = [
    { head: 'LOCK', mayCut: true },
    { head: 'TOKEN', align: 'right' },
    { head: 'HELD FOR', align: 'right' },
    { head: 'WAITING', align: 'right' },
    ...(rates === undefined ? [] : [{ head: 'GRANTS/S', align: 'right' } as const]),
    { head: 'HELD BY', mayCut: true },
  ];
  const rows = states.map(({ name, holders, waiting }): Cell[] => {
    const [first] = holders;
    return [
      printable(name),
      first === undefined ? '' : String(first.token),
      first === undefined ? '' : shortDuration(nowMs - first.sinceMs),
      waiting === 0 ? '0' : { text: String(waiting), style: 'yellow' },
      ...(rates === undefined ? [] : [rates.get(name) ?? '0']),
      holdersCell(holders, troubles?.get(name) ?? []),
    ];
  });
  return tableLines(columns, rows, width);
}

function holdersCell([first, ...others]: LockState['holders'], troubles: readonly Incident[]): Cell {
  if (first === undefined) return { text: 'free', style: 'dim' };
  const more = others.length === 0 ? '' : ` and ${others.length} more`;
  const text = `${ownerText(first.owner)}${more}`;
  if (first.lockDelay) return { text: `lost, may still write: ${text}`, style: 'red' };
  return troubles.some(({ kind }) => kind === 'late')
    ? { text: `not renewed in time: ${text}`, style: 'yellow' }
    : text;
}

/** Filters out idle jobs, which the store lists even while nobody runs them. */
export function isInUse({ holders, waiting }: LockState): boolean {
  return holders.length + waiting > 0;
}
