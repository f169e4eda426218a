import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';

/** A provider's token endpoint that sends no `expires_in`, which OAuth allows. */
export class TokenEndpoint {
  url: string;
  /** The refresh token of each request. */
  readonly received: string[] = [];

  /** Starts it for the current test. With `hangsOnce`, it never responds to the first request. */
  static async start({ hangsOnce = false } = {}): Promise<TokenEndpoint> {
    const endpoint = new TokenEndpoint();
    const server = createServer(async (request, response) => {
      endpoint.received.push(new URLSearchParams(await text(request)).get('refresh_token'));
      if (hangsOnce && endpoint.received.length === 1) return;
      response.writeHead(200, { 'content-type': 'application/json' });
      response.end(JSON.stringify({ token_type: 'Bearer', access_token: 'a2', refresh_token: 'r2' }));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => server.close().closeAllConnections());
    endpoint.url = `http://127.0.0.1:${server.address().port}`;
    return endpoint;
  }
}
