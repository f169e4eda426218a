import { isIP } from 'node:net';
import {
  isMilliseconds,
  meansOff,
  meansOn,
  UrlParameters,
  warnOfParameter,
} from '../../input/url-parameters.ts';

/* ioredis copies the parameters of a URL into its options as strings, whatever type an option should have. */

const IGNORED_NUMBERS = ['commandTimeout', 'keepAlive', 'maxRetriesPerRequest'];
const BOOLEANS = [
  'autoResendUnfulfilledCommands',
  'autoResubscribe',
  'disableClientInfo',
  'enableAutoPipelining',
  'enableOfflineQueue',
  'enableReadyCheck',
  'lazyConnect',
  'noDelay',
  'readOnly',
  'stringNumbers',
];
/** With a string in one of these options, ioredis can't run any command. */
const UNUSABLE = ['sentinels', 'scripts', 'Connector', 'monitor'];
const OWN_CLIENT = 'To set this option, create the ioredis client yourself and pass it to connect';

interface NumericOptions {
  connectTimeout?: number;
  family?: number;
}

/**
 * Removes the parameters that ioredis fails on, and warns about those that it misreads.
 *
 * @returns the options to pass to ioredis in place of the removed parameters.
 * @throws InvalidArgumentError
 */
export function extractOptions(parameters: UrlParameters): NumericOptions {
  for (const name of [...UNUSABLE, 'socketTimeout'])
    if (meansOff(parameters.get(name))) parameters.delete(name);
  const unusable = UNUSABLE.find((name) => parameters.get(name) !== '');
  if (unusable !== undefined)
    throw parameters.error(`without "${unusable}", which doesn't work in a connection string`);
  warnOfMisreadOptions(parameters);
  // ioredis would call this string on the first error reply, and throw an uncaught exception.
  if (parameters.get('reconnectOnError') !== '') parameters.delete('reconnectOnError');
  return { ...extractConnectTimeout(parameters), ...extractFamily(parameters) };
}

/** Reads Pawl's own parameter, which ioredis ignores. @throws InvalidArgumentError */
export function allowsEviction(url: string): boolean {
  const parameters = new UrlParameters('address', url);
  const value = parameters.get('allowEviction');
  if (value === '' || meansOff(value)) return false;
  if (meansOn(value)) return true;
  throw parameters.error('whose allowEviction is true or false');
}

/** A socket throws an uncaught exception if its timeout is a string. */
function extractConnectTimeout(parameters: UrlParameters): NumericOptions {
  const value = parameters.get('connectTimeout');
  if (value === '') return {};
  if (!isMilliseconds(value)) throw parameters.error('whose connectTimeout is a number of milliseconds');
  parameters.delete('connectTimeout');
  return { connectTimeout: Number(value) };
}

/** Early versions of ioredis 5 leave `family` a string, which Node rejects when it looks up a host name. */
function extractFamily(parameters: UrlParameters): NumericOptions {
  const value = parameters.get('family');
  if (['', 'IPv4', 'IPv6'].includes(value) || isIP(hostOf(parameters)) !== 0) return {};
  const family = Number.parseInt(value, 10);
  if (![0, 4, 6].includes(family)) throw parameters.error('whose family is 0, 4 or 6');
  parameters.delete('family');
  return { family };
}

/** The host that ioredis connects to. */
export function hostOf(parameters: UrlParameters): string {
  return new URL(parameters.url).hostname.replace(/^\[|\]$/g, '') || parameters.get('host') || 'localhost';
}

function warnOfMisreadOptions(parameters: UrlParameters): void {
  for (const name of parameters.names) {
    const problem = problemWith(name, parameters.get(name));
    if (problem !== undefined) warnOfParameter('Redis', name, `${problem}. ${OWN_CLIENT}`);
  }
}

function problemWith(name: string, value: string): string | undefined {
  if (IGNORED_NUMBERS.includes(name) || name === 'reconnectOnError')
    return 'is ignored, because ioredis reads it as a string';
  if (BOOLEANS.includes(name) && meansOff(value))
    return 'counts as true, because ioredis reads it as a string';
  if (name === 'retryStrategy') return "keeps ioredis from reconnecting, because it isn't a function";
  if (name === 'socketTimeout' && !isMilliseconds(value)) return "counts as 1 ms, because it isn't a number";
  return undefined;
}
