import { FenceUsageError } from '../../errors/fence-errors.ts';
import { withoutQuery } from '../../runtime/query-text.ts';
import { HASH_LENGTH } from '../note.ts';
import { inAscii } from '../result.ts';
import type { RunNote } from '../store.ts';

/*
 * While a row has no result, its column `value` holds the run's note: `#` and the hash of the input if there is one, and then JSON.
 * The code for every revision replaces that column when it starts a run, so a note always belongs to the current run.
 *
 * The result takes the note's place, so the statement that records it copies the hash to the column `input_hash`, followed by the
 * row's new `run`. Code for revision 1 leaves that column alone when it reuses the row, but writes another `run`. So a hash only
 * counts while those two agree.
 *
 * A table may lack the column. Statements only name it once a hash is involved, and the store adds it when one of those fails.
 */

/** An SQL pattern for a note with a hash. No result matches it, because results are JSON. */
export const HASHED_NOTE = "'#%'";

/** An SQL expression for the hash in a note that matches {@link HASHED_NOTE}. */
export function hashInNote(column: string): string {
  return `substr(${column}, 2, ${HASH_LENGTH})`;
}

export function noteText(note: RunNote = {}): string {
  if (note.hash === undefined) return inAscii(JSON.stringify(note));
  return `#${note.hash}${inAscii(JSON.stringify({ ...note, hash: undefined }))}`;
}

/** Reads the column `value` of a row without a result, which is empty if its run has left no note. */
export function readNote(text: string | null): RunNote {
  const [, hash, json = '{}'] = /^(?:#(\w+))?(\{.*)?/s.exec(text ?? '') ?? [];
  try {
    return { ...JSON.parse(json), hash };
  } catch {
    return {};
  }
}

/** The hash of a finished row, unless it is left over from an earlier use of the key. */
export function finishedHash(inputHash: string | null | undefined, run: string): string | undefined {
  return inputHash?.slice(HASH_LENGTH) === run ? inputHash.slice(0, HASH_LENGTH) : undefined;
}

/** @param statement what the owner of the table can run instead of `pawl migrate`, which only knows the default table */
export function cannotAddHashColumn(
  table: string,
  why: string,
  statement: string,
  cause?: unknown,
): FenceUsageError {
  return new FenceUsageError(
    table,
    `The input option of once needs the column input_hash in ${table}, which Pawl could not add (${withoutQuery(why)}). ` +
      `Run "pawl migrate" as the table's owner. If you have set the table option, run this instead: ${statement}`,
    { cause },
  );
}
