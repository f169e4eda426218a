import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { UnauthenticatedError } from '../errors/index.ts';
import type { Clock } from '../runtime/clock.ts';
import { checkClients } from './known-clients.ts';
import { Principal, type Rights } from './principal.ts';

/** A client with an access token. The server knows only the hash of the token. */
export interface KnownToken extends Rights {
  /** The token's SHA-256 hash in hexadecimal, as returned by {@link hashToken}. */
  readonly sha256: string;
}

/** A client with a certificate. One of the authorities in `tls.clientCa` must have signed the certificate. */
export interface KnownCertificate extends Rights {
  /** A name in the certificate: the common name of its subject, or an alternative name (DNS, URI, email or IP). */
  readonly certificate: string;
}

/** A client and its permissions. */
export type KnownClient = KnownToken | KnownCertificate;

/** Hashes an access token for the `auth` option. The hash isn't salted, so the token must contain at least 128 random bits. */
export function hashToken(token: string): string {
  return createHash('sha256').update(token, 'utf8').digest('hex');
}

/** Identifies clients by access token or certificate. */
export class Authenticator {
  readonly #clock: Clock;
  /** The clients with an access token, by the hash of the token. */
  #tokens: ReadonlyMap<string, Principal> = new Map();
  /** The clients with a certificate, by a name in the certificate. */
  #certificates: ReadonlyMap<string, Principal> = new Map();

  /** @throws InvalidArgumentError if the list of clients is wrong. */
  constructor(clock: Clock, clients: readonly KnownClient[]) {
    this.#clock = clock;
    this.change(clients);
  }

  /**
   * Replaces the list of clients. The new permissions apply immediately, even to connected clients.
   *
   * @throws InvalidArgumentError if the new list is wrong. The old list then stays.
   */
  change(clients: readonly KnownClient[]): void {
    checkClients(clients);
    const tokens = clients.flatMap((each) =>
      'sha256' in each ? [[each.sha256.toLowerCase(), each] as const] : [],
    );
    const certificates = clients.flatMap((each) =>
      'certificate' in each ? [[each.certificate, each] as const] : [],
    );
    this.#tokens = updatePrincipals(this.#tokens, tokens);
    this.#certificates = updatePrincipals(this.#certificates, certificates);
  }

  /** @throws UnauthenticatedError if the token is unknown or has expired */
  authenticate(token: string): Principal {
    // The lookup needn't be constant-time. Its timing can only leak hashes, from which nobody can recover a token.
    const found = this.#tokens.get(hashToken(token));
    if (found === undefined) throw new UnauthenticatedError('the token is unknown');
    found.checkValid(this.#clock);
    return found;
  }

  /**
   * Finds the client that sent a request, by its access token. If the request has no Authorization header, the client's
   * certificate is used instead.
   *
   * @throws UnauthenticatedError if the server does not know the client, or if its permissions have expired.
   */
  identify({ headers, socket }: IncomingMessage): Principal {
    const { authorization } = headers;
    if (authorization !== undefined) {
      const token = /^Bearer +([\x21-\x7e]+)$/i.exec(authorization)?.[1];
      if (token === undefined) throw new UnauthenticatedError('the Authorization header has no access token');
      return this.authenticate(token);
    }
    const names = certificateNames(socket);
    const found = names.map((name) => this.#certificates.get(name)).find((known) => known !== undefined);
    found?.checkValid(this.#clock);
    if (found !== undefined) return found;
    const shown =
      names.length === 0
        ? ''
        : `, and the certificate of ${names.join(', ')} is not in the server's list of clients`;
    throw new UnauthenticatedError(`no token was sent${shown}`);
  }
}

/**
 * Makes the new list of clients. A client that was in the old list keeps its `Principal` object, since its open connections use
 * this object.
 */
function updatePrincipals(
  before: ReadonlyMap<string, Principal>,
  clients: readonly (readonly [string, KnownClient])[],
): ReadonlyMap<string, Principal> {
  const known = new Map<string, Principal>();
  for (const [key, client] of clients) {
    const principal = before.get(key) ?? new Principal(client);
    principal.change(client);
    known.set(key, principal);
  }
  for (const [key, principal] of before) if (!known.has(key)) principal.forget();
  return known;
}

/**
 * Matches one alternative name of a certificate: its type, a colon and its value. A value with a comma or a quote is written as a
 * JSON string.
 */
const ALTERNATIVE_NAME = /([^:,"]+):((?:[^",]|"(?:[^"\\]|\\.)*")*)(?:, |$)/y;
const TYPES: ReadonlySet<string> = new Set(['DNS', 'URI', 'email', 'IP Address']);

/** The names in the client's certificate; empty if the client has no valid certificate. */
function certificateNames(socket: Socket): readonly string[] {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return [];
  const { subject, subjectaltname = '' } = socket.getPeerCertificate();
  const common: unknown[] = [subject?.CN].flat();
  const names = common.filter((name) => typeof name === 'string');
  return [...new Set([...names, ...alternativeNames(subjectaltname)])];
}

/**
 * Reads the alternative names of a certificate, one after another. Do not split the text: a quoted value can look like another
 * name.
 */
export function alternativeNames(text: string): readonly string[] {
  const names: string[] = [];
  ALTERNATIVE_NAME.lastIndex = 0;
  for (let found = ALTERNATIVE_NAME.exec(text); found !== null; found = ALTERNATIVE_NAME.exec(text)) {
    const [, type = '', value = ''] = found;
    if (TYPES.has(type)) names.push(value.startsWith('"') ? JSON.parse(value) : value);
    if (ALTERNATIVE_NAME.lastIndex === text.length) break;
  }
  return names;
}
