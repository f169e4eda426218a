import { thrownText } from '../errors/thrown-text.ts';
import { tagOf } from '../objects/tag.ts';
import { isError } from '../runtime/builtins.ts';

/*
 * Some libraries return a failure instead of throwing it. Whether a value stands for one is a guess, so this file only knows the
 * shapes that widely used libraries produce. A decline that the user has written by hand, such as `{ error: 'card_declined' }`,
 * looks different.
 */

/** A failure that a callback has returned, and that a retry may cure. */
export interface ReturnedFailure {
  /** What was returned, in words that can follow "has returned". It has no secrets. */
  readonly description: string;
  /** The HTTP status, if the failure has one. */
  readonly status: number | undefined;
  /** The response, or the SDK's error. */
  readonly cause: unknown;
  /** Whether it is in an array of which another item has succeeded. A retry would repeat that item, so the result is final. */
  readonly isPartial: boolean;
}

/** What a value says about its work. `undefined` means that it has no shape that we know. */
type Outcome = ReturnedFailure | 'succeeded' | undefined;

/** What was found in each array and object, and how deep it was searched, so that one that many rows share is searched once. */
type Searched = Map<object, { readonly depth: number; readonly outcome: Outcome }>;

/** The statuses below 500 that say nothing final about the request: expired credentials, a timeout, or a limit. */
const RETRY_STATUSES = [401, 407, 408, 421, 425, 429];
/** All that Resend, Supabase, openapi-fetch, Hey API and their like return next to an `error`. */
const ENVELOPE_FIELD = /^(?:data|error|headers|request|response|status|statusText|count|success)$/;
/** Enough for a list of objects that each have a response, and an end to the search if the result is circular. */
const MAX_DEPTH = 3;

/**
 * Finds a response whose status invites a retry, or an SDK's `{ data, error }` with an error. That can be the value itself, or a
 * part of its arrays and plain objects. Never throws.
 */
export function returnedFailure(value: unknown): ReturnedFailure | undefined {
  try {
    const outcome = outcomeOf(value, MAX_DEPTH, new Map());
    return outcome === 'succeeded' ? undefined : outcome;
  } catch {
    // A getter or a proxy has thrown, which none of those libraries' results do.
    return undefined;
  }
}

function outcomeOf(value: unknown, depth: number, searched: Searched): Outcome {
  if (typeof value !== 'object' || value === null) return undefined;
  const status = statusOf(value);
  if (status !== undefined) return responseOutcome(value, status);
  // Hey API's client for axios returns the error of axios, and adds the body of the response to it as `error`.
  if ('isAxiosError' in value && 'error' in value)
    return envelopeFailure({ error: value, response: (value as Envelope).response });
  if (!Array.isArray(value) && !isPlain(value)) return undefined;
  if (isFailedEnvelope(value)) return envelopeFailure(value);
  // The parts come first, because the envelope of a `tryCatch` helper can wrap a failure.
  return outcomeOfParts(value, depth, searched) ?? (isSuccessEnvelope(value) ? 'succeeded' : undefined);
}

function responseOutcome(cause: object, status: number): Outcome {
  if (status >= 500 || RETRY_STATUSES.includes(status))
    return { description: `a response with the status ${status}`, status, cause, isPartial: false };
  return status < 400 ? 'succeeded' : undefined;
}

/**
 * The items of an array are a batch, so one success keeps it from being repeated. The fields of an object are usually steps, as in
 * `{ user, mail }`, so one failure fails it.
 */
function outcomeOfParts(value: object, depth: number, searched: Searched): Outcome {
  const known = searched.get(value);
  if (depth <= (known?.depth ?? 0)) return known?.outcome;
  let failure: ReturnedFailure | undefined;
  let hasSuccess = false;
  for (const part of Object.values(value)) {
    const found = outcomeOf(part, depth - 1, searched);
    if (found === undefined) continue;
    hasSuccess ||= found === 'succeeded' || found.isPartial;
    if (found !== 'succeeded' && (failure === undefined || (failure.isPartial && !found.isPartial)))
      failure = found;
  }
  if (failure !== undefined && hasSuccess && Array.isArray(value)) failure = { ...failure, isPartial: true };
  const outcome = failure ?? (hasSuccess ? 'succeeded' : undefined);
  searched.set(value, { depth, outcome });
  return outcome;
}

/** The status of a response from `fetch`, axios, undici's `request`, got or Node's `http`. */
function statusOf(value: unknown): number | undefined {
  if (typeof value !== 'object' || value === null || !('headers' in value)) return undefined;
  const fields = value as { readonly status?: unknown; readonly statusCode?: unknown };
  const hasStatus =
    tagOf(value) === 'Response' || ('statusText' in value && ('bodyUsed' in value || 'config' in value));
  const status = hasStatus ? fields.status : 'trailers' in value ? fields.statusCode : undefined;
  return typeof status === 'number' ? status : undefined;
}

function isPlain(value: object): boolean {
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

interface Envelope {
  readonly data?: unknown;
  readonly error?: unknown;
  readonly response?: unknown;
  readonly status?: unknown;
}

function isFailedEnvelope(value: Envelope): boolean {
  const { data, error, response } = value;
  if (!error) return false;
  // Hey API has `response: undefined` after a network error, and Supabase's auth has `data: { user: null, session: null }`.
  const lacksData =
    data === undefined
      ? 'response' in value && (response === undefined || statusOf(response) !== undefined)
      : data === null ||
        (isError(error) && isPlain(Object(data)) && Object.values(data).every((part) => part === null));
  return lacksData && isEnvelope(value);
}

function isSuccessEnvelope(value: Envelope): boolean {
  return value.error === null && 'data' in value && isEnvelope(value);
}

function isEnvelope(value: object): boolean {
  return Object.keys(value).every((field) => ENVELOPE_FIELD.test(field));
}

function envelopeFailure({ error, response, status }: Envelope): ReturnedFailure {
  const statuses = [statusOf(response), status, Object(error).statusCode, Object(error).status];
  return {
    description: `an SDK's { error } (${thrownText(error)})`,
    status: statuses.find((each) => typeof each === 'number' && each > 0),
    cause: error,
    isPartial: false,
  };
}
