import { FenceVersionError } from '../errors/fence-errors.ts';

/*
 * A table's format and revision are stored in its comment, so reading them needs no extra table or privilege. No comment means
 * format 1, revision 0. Pawl rejects a higher format, but accepts a higher revision, which only adds things.
 */

export const FORMAT = 1;

export function formatComment(revision = 0): string {
  return `pawl format ${FORMAT} revision ${revision}`;
}

/** @returns the revision @throws FenceVersionError if a newer version of Pawl has changed the table */
export function checkFormat(table: string, comment: string): number {
  const [, format = FORMAT, revision = 0] = /pawl format (\d+) revision (\d+)/.exec(comment) ?? [];
  if (Number(format) > FORMAT) throw new FenceVersionError(table, Number(format), FORMAT);
  return Number(revision);
}
