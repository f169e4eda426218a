import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { checkDriverUrl, PERCENT_ENCODED, readAddress, wrongAddress } from '../../input/address.ts';
import { readFileOf } from '../../input/file.ts';

/* `mysql2` ignores the parameters of other drivers. It would connect without TLS, or to another server. */

/** Options for a connection of `mysql2`. */
export type Settings = Readonly<Record<string, unknown>>;

const FORM = 'mysql://USER:PASSWORD@HOST:PORT/DATABASE';

/** How much TLS a parameter asks for. Each level includes the lower ones. */
const [PLAIN, ENCRYPTED, TRUSTED, NAMED] = [0, 1, 2, 3];

const onOrOff = (on: number, off = PLAIN) => ({ true: on, 1: on, false: off, 0: off });

/** The level for each value of each parameter, both as {@link plainly} spells them. TLS that is only preferred is required. */
const LEVELS: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  sslmode: {
    ...{ disabled: PLAIN, disable: PLAIN, none: PLAIN },
    ...{ preferred: ENCRYPTED, prefer: ENCRYPTED, required: ENCRYPTED, require: ENCRYPTED, trust: ENCRYPTED },
    ...{ verifyca: TRUSTED, verifyidentity: NAMED, verifyfull: NAMED },
  },
  sslaccept: { acceptinvalidcerts: ENCRYPTED, strict: NAMED },
  ssl: onOrOff(NAMED),
  tls: { ...onOrOff(NAMED), skipverify: ENCRYPTED, preferred: ENCRYPTED },
  usessl: onOrOff(ENCRYPTED),
  requiressl: onOrOff(ENCRYPTED),
  verifyservercertificate: onOrOff(TRUSTED),
  verifyca: onOrOff(TRUSTED),
  verifyidentity: onOrOff(NAMED),
  sslverifycert: onOrOff(TRUSTED),
  sslverifyidentity: onOrOff(NAMED),
};

/** The option of `ssl` for each parameter that names a file. */
const FILES: Readonly<Record<string, string>> = {
  sslca: 'ca',
  sslrootcert: 'ca',
  sslcert: 'cert',
  sslkey: 'key',
};

/** Parameters for the pool or the results of another driver. `mysql2` would warn of each, for each connection. */
const UNUSED = new Set(
  `connection_limit pool_timeout connect_timeout socket_timeout max_connection_lifetime max_idle_connection_lifetime
  statement_cache_size prefer_socket reconnect autoReconnect serverVersion serverTimezone useUnicode characterEncoding
  parseTime loc`.split(/\s+/),
);

/**
 * The options of `mysql2` for an address, as hosting providers, Prisma and `mysql2` spell it. If its parameters ask for different
 * amounts of TLS, the highest counts.
 *
 * @throws InvalidArgumentError; StoreUnusableError if a file that it names cannot be read
 */
export function settingsOfAddress(parameter: string, text: string): Settings {
  const wrong = (expected: string) => wrongAddress(parameter, expected, text);
  const address = readAddress(parameter, text);
  if (address.scheme !== 'mysql' && address.scheme !== 'mariadb') throw wrong(FORM);
  checkDriverUrl(parameter, address);
  const url = URL.canParse(address.url) ? new URL(address.url) : undefined;
  if (url === undefined || url.pathname.length < 2) throw wrong(`a URL with a host and a database: ${FORM}`);
  try {
    for (const part of [url.username, url.password, url.pathname]) decodeURIComponent(part);
  } catch {
    throw wrong(PERCENT_ENCODED);
  }

  const kept = new URLSearchParams();
  const levels: number[] = [];
  const files: Record<string, Buffer> = {};
  for (const [name, value] of url.searchParams) {
    const spelled = plainly(name);
    const [known, file] = [own(LEVELS, spelled), own(FILES, spelled)];
    const level = known && own(known, plainly(value));
    if (level !== undefined) levels.push(level);
    else if (name === 'ssl') kept.append(name, value);
    else if (known !== undefined)
      throw wrong(`a URL whose ${name} is one of: ${Object.keys(known).join(', ')}`);
    else if (file !== undefined) files[file] = readFileOf(name, besideSchema(value));
    else if (/ssl|tls/.test(spelled))
      throw wrong(
        `a URL without "${name}", which mysql2 ignores. Use ssl-mode, ssl-ca, ssl-cert and ssl-key`,
      );
    // Prisma allows parentheses around the path.
    else if (['socket', 'unixsocket'].includes(spelled))
      kept.append('socketPath', value.replace(/^\((.*)\)$/, '$1'));
    else if (!UNUSED.has(name)) kept.append(name, value);
  }

  const ssl = tlsOf(levels, files);
  if (kept.has('ssl') && (ssl !== undefined || kept.getAll('ssl').length > 1 || kept.get('ssl') === ''))
    throw wrong('a URL with either the options of mysql2, such as ssl={}, or ssl-mode');
  url.search = kept.toString();
  return { uri: url.href, ...(ssl && { ssl }) };
}

/** The settings of a client without the parameters of other drivers. Knex and `mysql2` keep those of an address. */
export function withoutUnused(settings: Settings): Settings {
  const kept = Object.fromEntries(Object.entries(settings).filter(([name]) => !UNUSED.has(name)));
  if (typeof kept.uri !== 'string' || !URL.canParse(kept.uri)) return kept;
  const url = new URL(kept.uri);
  for (const name of UNUSED) if (url.searchParams.has(name)) url.searchParams.delete(name);
  return { ...kept, uri: url.href };
}

function tlsOf(levels: readonly number[], files: Readonly<Record<string, Buffer>>): object | undefined {
  // For Prisma, `sslcert` is the authority. A client's certificate comes with its key.
  const { cert, ...others } = files;
  const pems = cert === undefined || 'key' in files ? files : { ca: cert, ...others };
  const stated = Math.max(PLAIN, ...levels);
  const level = stated === PLAIN && Object.keys(pems).length > 0 ? TRUSTED : stated;
  if (level === PLAIN) return undefined;
  return { ...pems, rejectUnauthorized: level >= TRUSTED, verifyIdentity: level >= NAMED };
}

/** Prisma counts a relative path from the folder of its schema. */
function besideSchema(path: string): string {
  return [path, join('prisma', path)].find((each) => existsSync(each)) ?? path;
}

function plainly(text: string): string {
  return text.toLowerCase().replace(/[-_]/g, '');
}

function own<T>(table: Readonly<Record<string, T>>, name: string): T | undefined {
  return Object.hasOwn(table, name) ? table[name] : undefined;
}
