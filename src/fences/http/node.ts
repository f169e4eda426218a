import type { IncomingMessage, ServerResponse } from 'node:http';
import { isThenable } from '../../objects/thenable.ts';
import { Gate, type HttpFenceOptions } from './gate.ts';
import { FENCING_TOKEN } from './header.ts';
import { PROBLEM_TYPE, type Problem, problemOf } from './problem.ts';
import { whenResponded } from './response-end.ts';

/**
 * Wraps a `node:http` handler in a fence. If the token store fails, the client gets a 503 response. If the handler throws an
 * error from another fence, the client also gets a response that explains the rejection.
 *
 * @param handler your request handler. With the `serialized` option, the next request starts when it has finished. An `async`
 *   handler has finished when its promise settles, and any other handler when it has responded.
 * @throws FenceUsageError if an option is invalid.
 */
export function nodeFence(
  options: HttpFenceOptions<IncomingMessage>,
  handler: (request: IncomingMessage, response: ServerResponse) => unknown,
): (request: IncomingMessage, response: ServerResponse) => Promise<void> {
  const gate = new Gate(options);
  return async (request, response) => {
    const entry = await gate.enter(request, headerOf(request)).catch(() => undefined);
    if (entry === undefined) return send(response, UNAVAILABLE);
    if (entry.problem !== undefined) return send(response, entry.problem);
    // The client has gone while the request waited.
    if (response.closed) return entry.done();
    let hasResponded = response.writableEnded;
    let waitsForResponse = false;
    whenResponded(response, () => {
      hasResponded = true;
      if (waitsForResponse) entry.done();
    });
    try {
      const result = handler(request, response);
      if (isThenable(result)) await result;
      else if (!hasResponded) {
        waitsForResponse = true;
        return;
      }
      entry.done();
    } catch (error) {
      entry.done();
      // The client aborted its request, so nobody is waiting for a response.
      if (error === request.errored) return;
      const problem = problemOf(error);
      if (problem === undefined || response.headersSent) throw error;
      send(response, problem);
    }
  };
}

/**
 * Creates middleware for Express and Connect: `app.put('/accounts/:id', expressFence({ … }), handler)`.
 *
 * With the `serialized` option, the next request starts as soon as the handler has responded, so finish all your writes before
 * you respond.
 *
 * @throws FenceUsageError if an option is invalid.
 */
export function expressFence<R extends IncomingMessage = IncomingMessage>(
  options: HttpFenceOptions<R>,
): (request: R, response: ServerResponse, next: (error?: unknown) => void) => void {
  const gate = new Gate(options);
  return (request, response, next) => {
    gate.enter(request, headerOf(request)).then((entry) => {
      if (entry.problem !== undefined) return send(response, entry.problem);
      if (gate.serialized) {
        // Skip the handler if the client disconnected, or a timeout responded, while the request was waiting.
        if (response.writableEnded || response.closed) return entry.done();
        whenResponded(response, entry.done);
      }
      next();
    }, next);
  };
}

const UNAVAILABLE = {
  type: 'about:blank',
  title: 'Service Unavailable',
  status: 503,
  detail: "The fence's store did not respond, so the request was rejected.",
};

function headerOf(request: IncomingMessage): string | string[] | undefined {
  return request.headers[FENCING_TOKEN.toLowerCase()];
}

function send(response: ServerResponse, problem: Problem | typeof UNAVAILABLE): void {
  // Something else, such as a timeout, may already have responded.
  if (response.headersSent) return;
  response.statusCode = problem.status;
  response.setHeader('Content-Type', PROBLEM_TYPE);
  response.end(JSON.stringify(problem));
}
