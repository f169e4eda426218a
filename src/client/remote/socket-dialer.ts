import type { Socket } from 'node:net';
import type { ClientOptions } from 'ws';
import { InvalidArgumentError } from '../../errors/index.ts';
import { invalidArgument } from '../../errors/invalid-argument.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import { fileOf } from '../../input/file.ts';
import { readCertificates, readKeyOf } from '../../input/keys.ts';
import { loadWs } from '../../protocol/load-ws.ts';
import { SocketTransport } from '../../protocol/socket-transport.ts';
import { SESSION_PATH, SUBPROTOCOL, type Transport } from '../../protocol/transport.ts';
import { HANDSHAKE_TIMEOUT_MS, rejection, unreachable } from './handshake.ts';
import type { Dialer } from './remote-service.ts';

/** TLS settings. Each value is either PEM text or the path to a PEM file. */
export interface TlsSettings {
  /** The certificate authority that signed the server's certificate. You only need this if it isn't a public authority. */
  readonly ca?: string;
  /** The client's certificate. Set it together with `key` if the server asks for one. */
  readonly cert?: string;
  /** The private key for `cert`, in PEM format. */
  readonly key?: string;
}

/** How long the client waits for the server's response when the client closes a connection, in ms. */
const CLOSE_TIMEOUT_MS = 1000;
/** The largest message that the client accepts from a server, in bytes. The state of a lock with 1024 holders must fit. */
const MAX_FRAME_BYTES = 16 * 1024 * 1024;

export class SocketDialer implements Dialer {
  readonly #token: string | undefined;
  readonly #tls: TlsSettings;

  /**
   * @param token the access token, if the server needs one
   * @throws InvalidArgumentError; StoreUnusableError if a PEM file cannot be read
   */
  constructor(token: string | undefined, tls: TlsSettings = {}) {
    checkOptions(tls, { ca: 1, cert: 1, key: 1 });
    this.#token = token;
    this.#tls = readTls(tls);
  }

  async dial(url: string, signal?: AbortSignal): Promise<Transport> {
    const { WebSocket } = await loadWs();
    signal?.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<Transport>();
    const options: ClientOptions & { closeTimeout: number } = {
      ...this.#tls,
      ...(this.#token === undefined ? {} : { headers: { authorization: `Bearer ${this.#token}` } }),
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      maxPayload: MAX_FRAME_BYTES,
      perMessageDeflate: false,
      followRedirects: false,
      closeTimeout: CLOSE_TIMEOUT_MS,
    };
    const socket = new WebSocket(url + SESSION_PATH, SUBPROTOCOL, options);
    socket.on('upgrade', (response) => {
      // An idle connection must not keep the process running. While a caller waits, a timer does. Bun has no `response.socket`.
      (response.socket as Socket | null)?.unref();
    });
    // Create this object now: the first message of the server may arrive together with the end of the handshake.
    const transport = new SocketTransport(socket);
    socket.on('open', () => resolve(transport));
    socket.on('unexpected-response', (request, response) => {
      response.resume();
      request.destroy();
      reject(rejection(response.statusCode ?? 0));
    });
    socket.on('error', (cause) => reject(unreachable(url, cause)));
    const giveUp = () => socket.terminate();
    signal?.addEventListener('abort', giveUp);
    return promise.finally(() => signal?.removeEventListener('abort', giveUp));
  }
}

function readTls({ ca, cert, key }: TlsSettings): TlsSettings {
  const trusted = ca === undefined ? {} : { ca: readCertificates(...pemOrFile('tls.ca', ca)) };
  if (cert === undefined && key === undefined) return trusted;
  if (cert === undefined || key === undefined)
    throw invalidArgument(
      'tls',
      'The tls option has only one of cert and key. Pass both to use a client certificate, or neither.',
    );
  const chain = readCertificates(...pemOrFile('tls.cert', cert));
  return { ...trusted, cert: chain, key: readKeyOf(...pemOrFile('tls.key', key), chain) };
}

function pemOrFile(setting: string, given: string): [subject: string, bytes: Buffer] {
  if (typeof given !== 'string' && !Buffer.isBuffer(given))
    throw new InvalidArgumentError(setting, 'text in PEM format, or the path of a file', given);
  return given.includes('-----BEGIN') ? [setting, Buffer.from(given)] : fileOf(setting, given);
}
