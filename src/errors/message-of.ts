import { isError } from '../runtime/builtins.ts';
import { messageOrCode, withoutQuery } from '../runtime/query-text.ts';

/** The text that describes a thrown value in one of Pawl's own messages. It leaves out the parameters of a failed query. */
export function messageOf(error: unknown): string {
  return isError(error) ? withoutQuery(messageOrCode(error), error.cause) : textOf(error);
}

/** Users can throw any value, including one for which `String` throws. */
function textOf(value: unknown): string {
  try {
    return String(value);
  } catch {
    return 'a value that cannot be converted to a string';
  }
}
