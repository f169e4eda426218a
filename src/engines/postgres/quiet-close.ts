import type { Duplex } from 'node:stream';
import type { Client, ClientConfig } from 'pg';
import { systemClock } from '../../runtime/clock.ts';
import { CLOSE_GRACE_MS } from '../failures.ts';

/**
 * Returns a class of clients that let the server close a TLS connection first.
 *
 * Postgres closes its socket as soon as it is told to end the session. If the client's TLS then says goodbye too, the server's machine
 * responds with a reset, which ends `kubectl port-forward`: https://github.com/kubernetes/kubectl/issues/1169
 *
 * Relies on the test "ends its socket with end() after it has told the server, which then closes its side" in `tls-assumptions.test.ts`.
 */
export function withQuietClose(Base: typeof Client): typeof Client {
  class QuietlyClosingClient extends Base {
    constructor(settings: ClientConfig) {
      super(settings);
      this.once('connect', () => {
        if (this.ssl) letServerCloseFirst(this.connection.stream);
      });
    }
  }
  return QuietlyClosingClient as typeof Client;
}

function letServerCloseFirst(socket: Duplex): void {
  socket.prependOnceListener('end', () => socket.destroy());
  socket.end = () => {
    systemClock.setTimer(CLOSE_GRACE_MS, () => socket.destroy(), { keepProcess: false });
    return socket;
  };
}
