import { invalidArgument } from '../../errors/invalid-argument.ts';
import { FrameReceiver, SESSION_PATH, SUBPROTOCOL, type Transport } from '../../protocol/transport.ts';
import { beforeNextEvent, type Clock, disposable, turn } from '../../runtime/clock.ts';
import { HANDSHAKE_TIMEOUT_MS, rejection, unreachable } from './handshake.ts';
import type { Dialer } from './remote-service.ts';

/** The WebSocket that `fetch` of workerd returns. */
type WorkerSocket = WebSocket & { accept(): void };

/** Connects from workerd, where the package `ws` does not run. Its `fetch` opens WebSockets, and can send headers. */
export class WorkerDialer implements Dialer {
  readonly #headers: Record<string, string>;
  readonly #clock: Clock;

  /** @throws InvalidArgumentError if there are TLS settings */
  constructor(token: string | undefined, tls: object | undefined, clock: Clock) {
    if (Object.values(tls ?? {}).some((value) => value !== undefined))
      throw invalidArgument(
        'tls',
        "The tls option is not supported on Cloudflare Workers, whose fetch doesn't accept certificates. Remove it.",
      );
    this.#clock = clock;
    this.#headers = {
      upgrade: 'websocket',
      'sec-websocket-protocol': SUBPROTOCOL,
      ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
    };
  }

  async dial(url: string): Promise<Transport> {
    const limit = new AbortController();
    using _timer = disposable(this.#clock.setTimer(HANDSHAKE_TIMEOUT_MS, () => limit.abort()));
    const init = { headers: this.#headers, redirect: 'manual', signal: limit.signal } as const;
    let response: Response & { readonly webSocket?: WorkerSocket | null };
    try {
      response = await fetch(url.replace(/^ws/, 'http') + SESSION_PATH, init);
    } catch (error) {
      throw unreachable(url, error as Error);
    }
    if (response.webSocket) return new WorkerTransport(response.webSocket);
    await response.body?.cancel();
    throw rejection(response.status);
  }
}

const ABNORMAL_CLOSURE = 1006;

class WorkerTransport extends FrameReceiver implements Transport {
  /** workerd does not show its send buffer. */
  readonly bufferedBytes = 0;
  readonly #socket: WorkerSocket;

  constructor(socket: WorkerSocket) {
    super();
    this.#socket = socket;
    socket.addEventListener('message', ({ data }) => {
      if (typeof data !== 'string') this.close(1003, 'frames are text');
      else if (!this.isClosed) this.arrived(data);
    });
    socket.addEventListener('close', ({ code, reason }) => {
      this.closed({ code, reason });
      this.close(1000, '');
    });
    socket.addEventListener('error', () => this.cut());
    socket.accept();
  }

  send(frame: string): void {
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.send(frame);
  }

  // Only the server applies backpressure, so a client's transport needs neither method.
  pause(): void {}
  resume(): void {}

  defer(run: () => void): void {
    beforeNextEvent(run);
  }

  yieldTo(run: () => void): void {
    void turn().then(run);
  }

  close(code: number, reason: string): void {
    try {
      this.#socket.close(code, reason);
    } catch {
      // It is closed already.
    }
  }

  /** workerd can only close a socket gracefully. The server may be gone, so report the close without waiting for it. */
  cut(): void {
    this.close(1000, '');
    beforeNextEvent(() => this.closed({ code: ABNORMAL_CLOSURE, reason: '' }));
  }
}
