import { tagOf } from '../objects/tag.ts';
import { isError } from '../runtime/builtins.ts';
import { thrownText } from './thrown-text.ts';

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
}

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
    return search(value, MAX_DEPTH, new Map());
  } catch {
    // A getter or a proxy has thrown, which none of those libraries' results do.
    return undefined;
  }
}

/** @param searched how deep each object has been searched, so that one that many rows share is only searched once */
function search(value: unknown, depth: number, searched: Map<object, number>): ReturnedFailure | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  const status = statusOf(value);
  if (status !== undefined)
    return status >= 500 || RETRY_STATUSES.includes(status)
      ? { description: `a response with the status ${status}`, status, cause: value }
      : undefined;
  if (!Array.isArray(value) && !isPlain(value)) return undefined;
  if (isFailedEnvelope(value)) return envelopeFailure(value);
  if (depth <= (searched.get(value) ?? 0)) return undefined;
  searched.set(value, depth);
  for (const part of Object.values(value)) {
    const failure = search(part, depth - 1, searched);
    if (failure !== undefined) return failure;
  }
  return undefined;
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
  // Supabase's auth has `data: { user: null, session: null }`.
  const lacksData =
    data === undefined
      ? statusOf(response) !== undefined
      : data === null ||
        (isError(error) && isPlain(Object(data)) && Object.values(data).every((part) => part === null));
  return lacksData && Object.keys(value).every((field) => ENVELOPE_FIELD.test(field));
}

function envelopeFailure({ error, response, status }: Envelope): ReturnedFailure {
  const statuses = [statusOf(response), status, Object(error).statusCode, Object(error).status];
  return {
    description: `an SDK's { error } (${thrownText(error)})`,
    status: statuses.find((each) => typeof each === 'number' && each > 0),
    cause: error,
  };
}
