import { isObject } from '../../core/record-shapes.ts';
import { InvalidArgumentError, isPawlError } from '../../errors/index.ts';
import { invalidArgument } from '../../errors/invalid-argument.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import { signSequencer } from '../../fences/sequencer.ts';
import { fileErrorFactory, fileOf, readFileOf } from '../../input/file.ts';
import { readJson } from '../../input/json.ts';
import { readCertificates, readKeyOf, readSigningKey } from '../../input/keys.ts';
import { checkFlag, checkWhole } from '../../protocol/arguments.ts';
import type { SignGrant } from '../../protocol/service.ts';
import type { KnownClient, Limits, ServerTls } from '../../server/index.ts';
import { checkClients } from '../../server/known-clients.ts';
import { checkLimits } from '../../server/limits.ts';
import { MAX_GRACE_MS } from '../../server/options.ts';
import type { Parsed } from '../options.ts';

/** The settings of `pawl serve`. They come from its options, from environment variables and from the file of `--config`. */
export interface ServeConfig {
  readonly db: string | undefined;
  readonly host: string | undefined;
  readonly port: number | undefined;
  readonly tls: ServerTls | undefined;
  readonly auth: readonly KnownClient[] | undefined;
  readonly insecure: boolean;
  readonly limits: Partial<Limits> | undefined;
  readonly graceMs: number | undefined;
  readonly sign: SignGrant | undefined;
  /** Whether the server records OpenTelemetry traces. */
  readonly trace: boolean;
}

/** The settings that you can put in the `--config` file. Paths in it are relative to the working directory. */
interface ConfigFile {
  /** The store that holds the locks, in the same form as `--db`. */
  readonly db?: string;
  /** The address to listen on. Default: `127.0.0.1`. */
  readonly host?: string;
  /** The port to listen on, or 0 for any free port. Default: 7295. */
  readonly port?: number;
  /** The file that contains the server's TLS certificate chain. */
  readonly tlsCert?: string;
  /** The file that contains the private key for the server's certificate. */
  readonly tlsKey?: string;
  /** The file that contains the CA for client certificates. Setting this turns on mutual TLS. */
  readonly clientCa?: string;
  /** The known clients and their permissions. Default: no authentication. */
  readonly auth?: readonly KnownClient[];
  /** Allows the server to listen on any address without `auth`. Default: false. */
  readonly insecure?: boolean;
  /** Overrides the default limits and timeouts. */
  readonly limits?: Partial<Limits>;
  /** How long a graceful shutdown waits for clients to disconnect, in milliseconds. Default: 1000. */
  readonly graceMs?: number;
  /** The file that contains the Ed25519 key or the secret for signing tokens. */
  readonly sequencerKey?: string;
  /** Whether to record OpenTelemetry spans. Default: false. */
  readonly trace?: boolean;
}

const CHECKS: Readonly<Record<keyof ConfigFile, (key: string, value: unknown) => void>> = {
  db: checkText,
  host: checkText,
  port: (key, value) => checkWhole(key, value, 0, 65_535),
  tlsCert: checkText,
  tlsKey: checkText,
  clientCa: checkText,
  auth: checkAuth,
  insecure: checkFlag,
  limits: (key, value) => withErrorPrefix(key, () => checkLimits(value as Partial<Limits>)),
  sequencerKey: checkText,
  graceMs: (key, value) => checkWhole(key, value, 0, MAX_GRACE_MS),
  trace: checkFlag,
};

/**
 * Reads the settings of `pawl serve`. An option or an environment variable overrides the file of `--config`.
 *
 * @throws InvalidArgumentError or UnknownOptionError if a setting is wrong; StoreUnusableError if a file cannot be read.
 */
export function serveConfig(options: Parsed<'serve'>['options']): ServeConfig {
  const file = options.config === undefined ? {} : readConfig(options.config);
  const { db = file.db, host = file.host, port = file.port, auth } = options;
  const { 'tls-cert': cert = file.tlsCert, 'tls-key': key = file.tlsKey } = options;
  const { 'client-ca': clientCa = file.clientCa, 'sequencer-key': sequencerKey = file.sequencerKey } =
    options;
  return {
    db,
    host,
    port,
    tls: readTls(cert, key, clientCa),
    auth: auth === undefined ? file.auth : parseClients(auth, readFileOf('--auth', auth)),
    insecure: options.insecure || file.insecure === true,
    limits: file.limits,
    graceMs: file.graceMs,
    sign: sequencerKey === undefined ? undefined : signer(sequencerKey),
    trace: options.trace || file.trace === true,
  };
}

/**
 * Reads the content of the `--auth` file: a JSON list of clients and their permissions. `pawl token` prints such entries.
 *
 * @throws InvalidArgumentError if an entry is wrong; StoreUnusableError if the content is not JSON.
 */
export function parseClients(path: string, bytes: Uint8Array): readonly KnownClient[] {
  const clients = readJson(bytes, fileErrorFactory('--auth', path));
  withErrorPrefix(path, () => checkClients(clients));
  return clients as readonly KnownClient[];
}

function readConfig(path: string): ConfigFile {
  const file = readJson(readFileOf('--config', path), fileErrorFactory('--config', path));
  if (!isObject(file)) throw new InvalidArgumentError(path, 'a JSON object', file);
  withErrorPrefix(path, () => {
    checkOptions<object>(file, Object.fromEntries(Object.keys(CHECKS).map((key) => [key, 1])));
    for (const [key, check] of Object.entries(CHECKS)) if (key in file) check(key, file[key]);
  });
  return file;
}

function checkAuth(key: string, value: unknown): void {
  // Don't show the string, in case it is an access token.
  if (typeof value === 'string')
    throw invalidArgument(
      key,
      `${key} must be the list of clients itself, but was a string. To read the list from another file, pass that file as --auth.`,
    );
  checkClients(value);
}

function checkText(key: string, value: unknown): void {
  if (typeof value !== 'string' || value === '') throw new InvalidArgumentError(key, 'a text', value);
}

/** Puts the name of a file or a field before the message of a failed check. */
function withErrorPrefix(place: string, check: () => void): void {
  try {
    check();
  } catch (error) {
    if (isPawlError(error) && !error.message.startsWith(place)) error.message = `${place}: ${error.message}`;
    throw error;
  }
}

function readTls(cert?: string, key?: string, clientCa?: string): ServerTls | undefined {
  if (clientCa !== undefined && cert === undefined)
    throw new InvalidArgumentError('client-ca', 'given together with tls-cert and tls-key', clientCa);
  if (cert === undefined && key === undefined) return undefined;
  if (cert === undefined || key === undefined)
    throw new InvalidArgumentError('tls-cert', 'given together with tls-key', cert);
  const chain = readCertificates(...fileOf('--tls-cert', cert));
  return {
    cert: chain,
    key: readKeyOf(...fileOf('--tls-key', key), chain),
    clientCa: clientCa === undefined ? undefined : readCertificates(...fileOf('--client-ca', clientCa)),
  };
}

function signer(path: string): SignGrant {
  const key = readSigningKey(...fileOf('--sequencer-key', path));
  return (grant) => signSequencer(key, grant);
}
