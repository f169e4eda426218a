import { handleOf, sourceOf } from '../../adapters/list.ts';
import { InvalidArgumentError } from '../../errors.ts';
import { checkDriverUrl, readAddress, wrongAddress } from '../../input/address.ts';

/** Options for a connection of `mysql2`. */
export type Settings = Readonly<Record<string, unknown>>;

/** The options that say where the server is, and how to log in. The others change how queries and their results look. */
const COPIED = [
  ...['uri', 'host', 'port', 'socketPath', 'localAddress', 'stream', 'ssl', 'database', 'connectAttributes'],
  ...['user', 'password', 'password1', 'password2', 'password3', 'passwordSha1'],
  ...['authPlugins', 'authSwitchHandler', 'insecureAuth', 'enableCleartextPlugin', 'disableEval'],
];

const FORM = 'mysql://USER:PASSWORD@HOST:PORT/DATABASE';

/**
 * The settings for an address. `mysql2` reads it.
 *
 * @throws InvalidArgumentError
 */
export function settingsOfAddress(parameter: string, text: string): Settings {
  const address = readAddress(parameter, text);
  if (address.scheme !== 'mysql' && address.scheme !== 'mariadb') throw wrongAddress(parameter, FORM, text);
  checkDriverUrl(parameter, address);
  const url = URL.canParse(address.url) ? new URL(address.url) : undefined;
  if (url === undefined || url.pathname.length < 2)
    throw wrongAddress(parameter, `a URL with a host and a database: ${FORM}`, text);
  // `mysql2` would ignore the TLS parameters of other drivers, and connect without TLS.
  const foreign = [...url.searchParams.keys()].find((name) => name !== 'ssl' && /ssl|tls/i.test(name));
  if (foreign !== undefined)
    throw wrongAddress(parameter, `a URL with ssl={} for TLS, because mysql2 ignores "${foreign}"`, text);
  return { uri: address.url };
}

/**
 * The settings for connections to the database of the application's client.
 *
 * @throws InvalidArgumentError
 */
export function settingsOfClient(client: unknown): Settings {
  if (typeof client === 'string') return settingsOfAddress('address', client);
  const expected = 'an address, or a client of MySQL';
  const handle = handleOf(client);
  if (handle === undefined) throw new InvalidArgumentError('client', expected, client);
  const refusal = (why: string) =>
    new InvalidArgumentError('client', `${expected} (${why})`, 'another client');
  const source = sourceOf(handle, 'mysql');
  if ('reason' in source) throw refusal(source.reason);
  const all: Settings = { ...source.settings };
  if (all.stream && typeof all.stream !== 'function')
    throw refusal('Pawl opens connections of its own, so "stream" must be a function.');
  if (!all.database && !all.uri) throw refusal('Its settings name no database.');
  return Object.fromEntries(COPIED.filter((name) => all[name]).map((name) => [name, all[name]]));
}
