import { createServer, get } from 'node:http';
import { describe, expect, it } from 'vitest';
import { returnedFailure } from '../../src/callbacks/returned-failure.ts';

const response = (status: number) => new Response(null, { status });
const error = { name: 'unavailable', message: 'Try again later' };

describe('returnedFailure', () => {
  it.each([401, 408, 425, 429, 500, 503])('finds a response with the status %i', (status) => {
    const cause = response(status);
    expect(returnedFailure(cause)).toEqual({
      description: `a response with the status ${status}`,
      status,
      cause,
    });
  });

  it.each([200, 304, 400, 402, 403, 404, 409, 422])('accepts a response with the status %i', (status) => {
    expect(returnedFailure(response(status))).toBeUndefined();
  });

  it.each([
    ['a field', { id: 7, response: response(503) }],
    ['a list', [7, response(503)]],
    ['the result of Promise.allSettled', [{ status: 'fulfilled', value: response(503) }]],
    ["undici's request", { statusCode: 503, headers: {}, trailers: {}, body: {} }],
    ['axios', { status: 503, statusText: '', headers: {}, config: {}, data: '' }],
  ])('finds a response in %s', (_, value) => {
    expect(returnedFailure(value)?.status).toBe(503);
  });

  it("finds a response of Node's http", async () => {
    await using server = createServer((_, out) => out.writeHead(503, { connection: 'close' }).end());
    await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
    const message = await new Promise((resolve) =>
      get({ host: '127.0.0.1', port: server.address().port }, resolve),
    );
    expect(returnedFailure(message.resume())?.status).toBe(503);
  });

  it.each([
    ['Resend', { data: null, error: { ...error, statusCode: 429 }, headers: {} }, 429],
    ['Supabase', { data: null, error, count: null, status: 503, statusText: '' }, 503],
    [
      'Supabase without a connection',
      { data: null, error, count: null, status: 0, statusText: '' },
      undefined,
    ],
    [
      "Supabase's auth",
      {
        data: { user: null, session: null },
        error: Object.assign(new Error(error.message), { status: 503 }),
      },
      503,
    ],
    ['openapi-fetch', { error, response: response(422) }, 422],
    ['Hey API after a network error', { error, request: {}, response: undefined }, undefined],
  ])('finds the error of %s, also in a field', (_, envelope, status) => {
    const failure = {
      description: expect.stringContaining('Try again later'),
      status,
      cause: envelope.error,
    };
    expect([returnedFailure(envelope), returnedFailure({ sent: envelope })]).toEqual([failure, failure]);
  });

  it('finds the response of openapi-fetch if its error is empty', () => {
    expect(returnedFailure({ error: undefined, response: response(503) })?.status).toBe(503);
  });

  it.each([
    ['a response', { status: 503, statusText: '', headers: {}, config: {} }, 503],
    ['a network error', undefined, undefined],
  ])("finds the error that Hey API's client for axios returns after %s", (_, response, status) => {
    const cause = Object.assign(new Error('Request failed'), { isAxiosError: true, error: {}, response });
    expect(returnedFailure(cause)).toMatchObject({ status, cause });
  });

  const [sent, notSent] = [
    { data: { id: 1 }, error: null },
    { data: null, error },
  ];
  const settled = (status: number) => ({ status: 'fulfilled', value: response(status) });
  const rejected = { status: 'rejected', reason: new Error('Unknown address') };
  it.each([
    ['a batch of responses', [response(503), response(200)], true],
    ["a batch of an SDK's results", [sent, notSent], true],
    ['a batch in a field', { results: [sent, notSent] }, true],
    ['a failed step next to a batch', { mail: notSent, results: [sent, notSent] }, true],
    ['a result of Promise.allSettled that has only failures', [rejected, settled(401)], true],
    ['such a result in a field of its own', { results: [rejected] }, true],
    ['such a result next to other data', { batch: 7, results: [rejected] }, true],
    ['a 401 behind a rejection, in any field', { outcomes: [rejected, settled(401)] }, true],
    ['chunks that have all failed', [[rejected], [rejected]], true],
    ['steps of which the first has succeeded', { user: sent, mail: notSent }, false],
    ["a helper's success around a failure", { data: notSent, error: null }, false],
  ])('O2: finds the failure in %s, and knows whether it is part of a batch', (_, value, isInBatch) => {
    expect(returnedFailure(value).isInBatch ?? false).toBe(isInBatch);
  });

  const circular = { id: 7 };
  circular.self = circular;
  it.each([
    ['a result of Promise.allSettled with one success', [settled(200), settled(503), rejected]],
    [
      'such a result with a string as a reason',
      [settled(200), settled(503), { ...rejected, reason: 'timeout' }],
    ],
    ['a summary that lists the rejections', { sent: 2, failed: [rejected] }],
    ['such a list under another name', { sent: 2, bounced: [rejected] }],
    ['two batches of which one has failed', { emails: [settled(200)], sms: [rejected] }],
    ['nothing but that list', { failed: [rejected] }],
    ['such a list in a summary of steps', { mails: { errors: [rejected] } }],
    ['chunks of which one has only rejections', [[settled(200)], [rejected]]],
    ['an empty batch', []],
    [
      "the user's own rejections",
      [
        { status: 'rejected', reason: 'too late' },
        { id: 1, ...rejected },
      ],
    ],
    ['rows that have such a status', [{ id: 1, ...rejected }]],
    ['a decline', { error: 'card_declined' }],
    ['a decline with a flag', { ok: false, error }],
    ['a decline with its own fields', { id: 'pi_1', data: null, error }],
    ['a decline with an error', { error: Object.assign(new Error('Declined'), { response: response(503) }) }],
    ['a success', { data: { id: 1 }, error: null }],
    ['an empty success', { data: null, error: null }],
    ['a status', { status: 503 }],
    ["a handler's response", { statusCode: 500, headers: {}, body: '' }],
    ['a circular object', circular],
    ['an object that throws', new Proxy({}, { has: expect.unreachable })],
    ['nothing', undefined],
  ])('accepts %s', (_, value) => {
    expect(returnedFailure(value)).toBeUndefined();
  });
});

it('searches an object that many rows share only once', () => {
  let reads = 0;
  const shared = {
    get price() {
      reads += 1;
      return 1;
    },
  };
  expect(returnedFailure(Array.from({ length: 100 }, () => ({ shared })))).toBeUndefined();
  expect(reads).toBe(1);
});
