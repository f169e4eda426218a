import { FenceVersionError } from './errors.ts';

/*
 * A table's comment has the numbers of its layout, so reading them needs no further table and no further right. A table without
 * the comment has format 1, revision 0. A higher format is refused. A higher revision only adds things, and is accepted.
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
