import { once } from 'node:events';
import { createServer } from 'node:http';

export interface Call {
  /** The name of the instance that called. */
  readonly by: string;
  readonly pid: number;
  readonly what: string;
  state: 'open' | 'succeeded' | 'failed' | 'abandoned';
}

type Mode = 'works' | 'fails' | 'hangs';

/** The service that a sample calls in the middle of its work, such as a payment provider. It records every call. */
export class Outside {
  readonly calls: Call[] = [];
  #mode: Mode = 'works';
  #hangsFor: (what: string) => boolean = () => false;
  /** The calls that are hanging, by the function that responds to each. */
  readonly #held = new Map<() => void, Call>();
  readonly #server = createServer((request, response) => {
    const [, by, pid, what] = request.url.split('/');
    const call: Call = { by, pid: Number(pid), what, state: 'open' };
    this.calls.push(call);
    const respond = () => {
      this.#held.delete(respond);
      call.state = this.#mode === 'fails' ? 'failed' : 'succeeded';
      response.writeHead(this.#mode === 'fails' ? 500 : 200, { connection: 'close' }).end();
    };
    if (!this.#hangsFor(what)) return respond();
    this.#held.set(respond, call);
    response.on('close', () => {
      if (this.#held.delete(respond)) call.state = 'abandoned';
    });
  });

  /** @returns the URL of the service */
  async start(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${this.#server.address().port}`;
  }

  /**
   * Changes how the service responds, also to the calls that have been hanging.
   *
   * @param shouldHang with `hangs`, picks the calls that do. The others succeed.
   */
  set(mode: Mode, shouldHang = (_what: string) => true): void {
    this.#mode = mode;
    this.#hangsFor = (what) => mode === 'hangs' && shouldHang(what);
    for (const [respond, { what }] of this.#held) if (!this.#hangsFor(what)) respond();
  }

  stop(): void {
    this.#server.close().closeAllConnections();
  }
}
