import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { isObject } from '../../core/record-shapes.ts';
import { InvalidArgumentError, LimitError } from '../../errors.ts';
import { HttpError, problemOf } from './problem.ts';

/** One HTTP request and its answer. */
export class Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** The pattern of the path, such as `/v1/locks/{name}`. */
  route = '';

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.request = request;
    this.response = response;
  }

  get method(): string {
    return this.request.method ?? '';
  }

  /**
   * The decoded parts of the path. `.` and `..` have no special meaning, since a lock can have such a name.
   *
   * @throws InvalidArgumentError if there is no Host header, or the path is not percent-encoded UTF-8
   */
  path(): readonly string[] {
    const { headers, httpVersion, url = '' } = this.request;
    if (headers.host === undefined && httpVersion !== '1.0')
      throw new InvalidArgumentError('Host', 'the host name of the server', undefined);
    const [path = ''] = url.split('?');
    return path.split('/').slice(1).map(decode);
  }

  /** The fields of the query in the URL. @throws InvalidArgumentError if a field is given twice. */
  query(): Record<string, string> {
    const fields = new Map<string, string>();
    for (const [field, value] of new URLSearchParams((this.request.url ?? '').split(/\?(.*)/s)[1])) {
      if (fields.has(field)) throw new InvalidArgumentError(field, 'given once', 'given twice');
      fields.set(field, value);
    }
    return Object.fromEntries(fields);
  }

  /**
   * Reads the body, which must be a JSON object. Returns an empty object if there is no body.
   *
   * The client must send the content type `application/json`. Web pages of other sites cannot do that.
   */
  async body(mostBytes: number): Promise<Record<string, unknown>> {
    const { headers } = this.request;
    const hasBody = headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0;
    if (!hasBody) return {};
    const type = headers['content-type'];
    if (!/^application\/json\s*(;|$)/i.test(type ?? ''))
      throw new HttpError(415, new InvalidArgumentError('Content-Type', 'application/json', type));
    const text = await this.#text(mostBytes);
    let body: unknown;
    try {
      body = JSON.parse(text);
    } catch {
      // `body` stays undefined, which is an error below.
    }
    if (isObject(body)) return body;
    throw new InvalidArgumentError('body', 'a JSON object', text);
  }

  async #text(mostBytes: number): Promise<string> {
    const chunks: Buffer[] = [];
    let bytes = 0;
    try {
      for await (const chunk of this.request as AsyncIterable<Buffer>) {
        bytes += chunk.length;
        if (bytes > mostBytes)
          throw new HttpError(413, new LimitError('bodyBytes', mostBytes, 'send a shorter body'));
        chunks.push(chunk);
      }
    } catch (error) {
      if (error instanceof HttpError) throw error;
      // The client disconnected or sent invalid HTTP.
      throw new InvalidArgumentError('body', 'complete', undefined);
    }
    return Buffer.concat(chunks).toString('utf8');
  }

  /** Sends the answer, unless an answer has been sent already. @param headers further headers. */
  answer(status: number, type: string, text: string, headers: OutgoingHttpHeaders = {}): void {
    if (this.response.headersSent || this.response.destroyed) return;
    this.response.writeHead(status, {
      ...headers,
      'content-type': type,
      'content-length': Buffer.byteLength(text),
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
    });
    this.response.end(text);
  }

  problem(error: unknown): void {
    const problem = problemOf(error);
    this.answer(problem.status, 'application/problem+json', JSON.stringify(problem), {
      ...(problem.status === 401 && { 'www-authenticate': 'Bearer' }),
      ...(error instanceof HttpError && error.allow.length > 0 && { allow: error.allow.join(', ') }),
      // Closes the connection instead of waiting for the rest of the request.
      ...(!this.request.complete && { connection: 'close' }),
    });
  }
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    throw new InvalidArgumentError('path', 'percent-encoded UTF-8', part);
  }
}
