import { isError } from '../runtime/builtins.ts';
import { messageOrCode, withoutDrizzleQuery, withoutQuery } from '../runtime/query-text.ts';
import { messageOf } from './message-of.ts';
import { withoutSecrets } from './secrets.ts';

const MAX_LENGTH = 500;
/** How many causes to follow, and how many members of an `AggregateError` to name. */
const MAX_PARTS = 3;
const UNKNOWN = 'a value that cannot be converted to a string';

/** Describes one error, without its causes. */
type OwnText = (error: Error, depth: number) => string;

/**
 * Describes a thrown value for a record that operators read, in at most `maxLength` characters. It includes the causes, because
 * `fetch` only says "fetch failed", and leaves out secrets and the parameters of a failed query. Never throws.
 */
export function thrownText(thrown: unknown, maxLength = MAX_LENGTH): string {
  return forStoring(describe(thrown, 0, namedText), maxLength);
}

/** Like {@link thrownText}, but without the error's name, and without anything that looks like a query. */
export function thrownMessage(thrown: unknown): string {
  return forStoring(describe(thrown, 0, messageOf), MAX_LENGTH);
}

function forStoring(whole: string, maxLength: number): string {
  // Cut last, because a password is recognized by what follows it.
  const text = withoutSecrets(whole);
  return (text.length > maxLength ? `${text.slice(0, maxLength - 1)}…` : text).toWellFormed();
}

function describe(value: unknown, depth: number, ownText: OwnText): string {
  try {
    return isError(value) ? describeError(value, depth, ownText) : describeOther(value);
  } catch {
    return UNKNOWN;
  }
}

function describeError(error: Error, depth: number, ownText: OwnText): string {
  const { name, message, cause, errors } = error as Partial<AggregateError>;
  // An SDK may copy an object from a response into `message`.
  const own = typeof message === 'object' ? `${name}: ${describeOther(message)}` : ownText(error, depth);
  if (depth === MAX_PARTS) return own;
  const members = Array.isArray(errors) ? errors : [];
  const inner = [...members.slice(0, MAX_PARTS), ...(cause === undefined || cause === null ? [] : [cause])];
  // Many wrappers already quote their cause.
  const reasons = [...new Set(inner.map((each) => describe(each, depth + 1, ownText)))].filter(
    (reason) => reason !== UNKNOWN && !own.includes(reason),
  );
  if (members.length > MAX_PARTS) reasons.push(`and ${members.length - MAX_PARTS} more`);
  return reasons.length === 0 ? own : `${own.replace(/\.$/, '')}: ${reasons.join('; ')}`;
}

/** Only the outermost error is named, as in "TypeError: fetch failed". */
function namedText(error: Error, depth: number): string {
  // The application's own message can begin like a query too, but only a library's error has one of these fields.
  const isFromLibrary = ['code', 'errno', 'clientVersion', 'params'].some((field) => field in error);
  const message = isFromLibrary ? withoutQuery(messageOrCode(error), error.cause) : messageOrCode(error);
  const text = withoutDrizzleQuery(error).replace(error.message, (own) => own && message);
  return depth === 0 ? text : text.replace(`${error.name}: `, '');
}

/** SDKs throw plain objects, which `String` turns into "[object Object]". Their other fields may quote the whole request. */
function describeOther(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  const { name, code, status, statusCode, message } = value as Record<string, unknown>;
  const labels = [name, code, statusCode ?? status].filter(
    (label) => typeof label === 'number' || (typeof label === 'string' && label !== ''),
  );
  if (typeof message === 'string' && message !== '')
    return labels.length === 0 ? message : `${labels.join(' ')}: ${message}`;
  const text = Array.isArray(value) || typeof value.toString !== 'function' ? '[object ' : String(value);
  if (!text.includes('[object ')) return text;
  const json = asJson(value);
  if (json !== '{}') return json;
  return labels.join(' ') || (Object.getPrototypeOf(value) === null ? UNKNOWN : json);
}

/** Like `JSON.stringify`, but accepts a `bigint` and an object that refers to itself. */
function asJson(value: object): string {
  const seen = new Set<unknown>();
  return (
    JSON.stringify(value, (_field, part) => {
      if (typeof part === 'bigint') return String(part);
      if (isError(part)) return messageOf(part);
      if (typeof part !== 'object' || part === null) return part;
      return seen.size === seen.add(part).size ? '…' : part;
    }) ?? UNKNOWN
  );
}
