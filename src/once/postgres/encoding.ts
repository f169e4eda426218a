import { databaseError } from '../../adapters/errors.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { withoutQuery } from '../../runtime/query-text.ts';
import { inAscii } from '../result.ts';

/**
 * The SQLSTATEs for a character that the database's encoding lacks. Postgres 15 reports the second one for characters that it
 * converts to EUC_TW or EUC_JIS_2004, but can't convert back.
 */
const UNSTORABLE = new Set(['22P05', '22021']);
const TRANSACTION_ABORTED = '25P02';

/** Whether a statement has failed because the database's encoding, such as LATIN1, lacks a character of `text`. */
export function isUnstorable(text: string, error: unknown): boolean {
  return UNSTORABLE.has(databaseError(error).code) && inAscii(text) !== text;
}

/** The error for a key that {@link isUnstorable}. Postgres's own message names the encoding. */
export function unstorableKey(key: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    key,
    `This key of once has a character that the database's encoding can't store (${withoutQuery(databaseError(cause).message)}). ` +
      'Use a key without it, such as a hash of this one.',
    { cause },
  );
}

/**
 * Writes a result as it is, or with JSON's `\u` escapes if the database's encoding lacks one of its characters. Every encoding
 * can store those, and every release parses them to the same value.
 */
export async function writeInAnyEncoding<T>(json: string, write: (json: string) => Promise<T>): Promise<T> {
  try {
    return await write(json);
  } catch (error) {
    if (!isUnstorable(json, error)) throw error;
    return write(inAscii(json)).catch((second) => {
      // Inside the application's transaction, the first failure has aborted it, and is the one that explains why.
      throw databaseError(second).code === TRANSACTION_ABORTED ? error : second;
    });
  }
}
