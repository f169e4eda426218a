import { createPrivateKey, createSecretKey } from 'node:crypto';
import { isObject } from '../core/record-shapes.ts';
import { checkOptions } from '../errors/unknown-option.ts';
import { InvalidArgumentError, StoreUnusableError } from '../errors.ts';
import { signSequencer } from '../fences/sequencer.ts';
import { checkFlag, readFileOf } from '../protocol/arguments.ts';
import type { SignGrant } from '../protocol/service.ts';
import type { KnownClient, Limits, ServerTls } from '../server/index.ts';
import type { Parsed } from './options.ts';

/** The settings of `pawl serve`. They come from its options, from environment variables and from the file of `--config`. */
export interface ServeConfig {
  readonly db: string | undefined;
  readonly host: string | undefined;
  readonly port: number | undefined;
  readonly tls: ServerTls | undefined;
  readonly auth: readonly KnownClient[] | undefined;
  readonly insecure: boolean;
  readonly limits: Partial<Limits> | undefined;
  readonly sign: SignGrant | undefined;
  /** Whether the server records OpenTelemetry traces. */
  readonly trace: boolean;
}

/** The settings that the file of `--config` can have. Paths in this file are relative to the working directory. */
const KEYS = {
  db: 1,
  host: 1,
  port: 1,
  tlsCert: 1,
  tlsKey: 1,
  clientCa: 1,
  auth: 1,
  insecure: 1,
  limits: 1,
  sequencerKey: 1,
  trace: 1,
};

/**
 * Reads the settings of `pawl serve`. An option or an environment variable overrides the file of `--config`.
 *
 * @throws InvalidArgumentError if a setting is wrong; StoreUnusableError if a file cannot be read.
 */
export function serveConfig(options: Parsed<'serve'>['options']): ServeConfig {
  const file = options.config === undefined ? {} : readObject('--config', options.config);
  checkOptions(file, KEYS);
  const text = (option: string | undefined, key: string): string | undefined => {
    const value = option ?? file[key];
    if (value === undefined || (typeof value === 'string' && value !== '')) return value;
    throw new InvalidArgumentError(`${options.config}: ${key}`, 'a text', value);
  };
  const cert = text(options['tls-cert'], 'tlsCert');
  const key = text(options['tls-key'], 'tlsKey');
  const clientCa = text(options['client-ca'], 'clientCa');
  if ((cert === undefined) !== (key === undefined)) {
    throw new InvalidArgumentError('tls-cert', 'given together with tls-key', cert);
  }
  if (clientCa !== undefined && cert === undefined) {
    throw new InvalidArgumentError('client-ca', 'given together with tls-cert and tls-key', clientCa);
  }
  const tls =
    cert === undefined || key === undefined
      ? undefined
      : {
          cert: readFileOf('tls-cert', cert),
          key: readFileOf('tls-key', key),
          ...(clientCa === undefined ? {} : { clientCa: readFileOf('client-ca', clientCa) }),
        };
  const { port = file.port } = options;
  const flag = (key: 'insecure' | 'trace'): boolean => {
    const { [key]: value = false } = file;
    checkFlag(`${options.config}: ${key}`, value);
    return options[key] || value;
  };
  return {
    db: text(options.db, 'db'),
    host: text(options.host, 'host'),
    // The server checks the type and the range of the port.
    port: port as number | undefined,
    tls,
    auth:
      options.auth === undefined
        ? (file.auth as readonly KnownClient[] | undefined)
        : parseClients(options.auth, readFileOf('--auth', options.auth)),
    insecure: flag('insecure'),
    limits: file.limits as Partial<Limits> | undefined,
    sign: signer(text(options['sequencer-key'], 'sequencerKey')),
    trace: flag('trace'),
  };
}

/**
 * Reads the key that signs tokens.
 *
 * @throws InvalidArgumentError if the key is wrong; StoreUnusableError if the file cannot be read.
 */
function signer(path: string | undefined): SignGrant | undefined {
  if (path === undefined) return undefined;
  const text = readFileOf('--sequencer-key', path);
  try {
    const key = text.includes('-----BEGIN')
      ? createPrivateKey(text)
      : createSecretKey(Buffer.from(text.trim()));
    const sign: SignGrant = (grant) => signSequencer(key, grant);
    // Sign something now. So a wrong key is found at the start, and not at the first grant.
    sign({ lock: 'a', mode: 'exclusive', slot: 0, token: 1n });
    return sign;
  } catch {
    const expected = 'the file of an Ed25519 private key, PEM, or of a secret of 32 bytes or more';
    throw new InvalidArgumentError('sequencer-key', expected, path);
  }
}

/**
 * Reads the text of the `--auth` file: a JSON list of clients and their rights. `pawl token` prints such entries.
 *
 * @param path the path of the file, for error messages.
 * @throws InvalidArgumentError if the text is not a list; StoreUnusableError if the text is not JSON.
 */
export function parseClients(path: string, text: string): readonly KnownClient[] {
  const clients = parseJson('--auth', path, text);
  if (!Array.isArray(clients))
    throw new InvalidArgumentError(path, 'a JSON list of tokens as pawl token prints them', clients);
  return clients;
}

function readObject(option: string, path: string): Record<string, unknown> {
  const value = parseJson(option, path, readFileOf(option, path));
  if (isObject(value)) return value;
  throw new InvalidArgumentError(path, 'a JSON object', value);
}

function parseJson(option: string, path: string, text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new StoreUnusableError(
      `The file of ${option}, ${path},`,
      `it is not JSON: ${(cause as SyntaxError).message}`,
      {
        cause,
      },
    );
  }
}
