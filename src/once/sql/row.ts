import { hashField } from '../note.ts';
import type { BeginOptions, OnceState } from '../store.ts';
import { finishedHash, readNote } from './note.ts';

/*
 * A row's `until` is a time in ms since 1970. While the operation runs, it is when the run counts as crashed. Afterwards, it is
 * when the result expires. In a finished record, `run` holds `@` and the time that it finished. The row with the empty key is
 * the marker (see `marker.ts`), whose id is in `run`. `note.ts` explains where a run's note and hash are.
 */

/** A record, as the database describes it. */
export interface OnceRow {
  readonly run: string;
  readonly done: number | bigint;
  readonly value: string | null;
  /** The column `input_hash`, if the statement has read it. */
  readonly hash?: string | null | undefined;
  /** Whether the time in the column `until` has passed. */
  readonly over: number | bigint;
}

/**
 * Returns the state that keeps the operation from starting, or `undefined` if the row has changed and the caller must try
 * again.
 */
export function stateOf(row: OnceRow | undefined, { takeOver }: BeginOptions): OnceState | undefined {
  if (row === undefined) return undefined;
  const over = Number(row.over) === 1;
  const isDone = Number(row.done) === 1;
  const hash = hashField(isDone ? finishedHash(row.hash, row.run) : readNote(row.value).hash);
  if (isDone) return over ? undefined : { state: 'done', value: row.value ?? '', ...hash };
  if (!over) return { state: 'running', ...hash };
  return takeOver ? undefined : { state: 'unfinished', run: row.run, ...hash };
}
