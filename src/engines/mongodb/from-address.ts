import type { MongoClient } from 'mongodb';
import { messageOf } from '../../errors/message-of.ts';
import { checkDriverUrl, PERCENT_ENCODED, type UrlAddress, wrongAddress } from '../../input/address.ts';
import { UrlParameters } from '../../input/url-parameters.ts';
import { loadMongodb } from '../driver.ts';
import { checkTls, withParameterNames } from './url.ts';

/**
 * Creates a client for `mongodb://…` or `mongodb+srv://…`. It is not connected yet.
 *
 * @throws InvalidArgumentError, which never shows a password; StoreUnusableError if the driver is not installed
 */
export async function clientFor(parameter: string, { scheme, url }: UrlAddress): Promise<MongoClient> {
  checkHosts(parameter, { scheme, url });
  const { MongoClient } = await loadMongodb();
  const parameters = new UrlParameters(parameter, url);
  let client: MongoClient;
  try {
    client = new MongoClient(url);
  } catch (error) {
    const message = messageOf(error);
    if (/URI malformed|unescaped/i.test(message)) throw wrongAddress(parameter, PERCENT_ENCODED, url);
    // The driver may quote the address, or a part of it.
    const [reason = ''] = message.split(/ ["']?(?:mongodb|\S*@)/);
    throw wrongAddress(
      parameter,
      `a valid MongoDB connection string (${withParameterNames(reason, parameters)})`,
      url,
    );
  }
  checkTls(parameters, client);
  return client;
}

/** The checks of {@link clientFor} that need no driver. @throws InvalidArgumentError */
export function checkHosts(parameter: string, { scheme, url }: UrlAddress): void {
  const [, credentials = '', hosts = '', rest = ''] = /:\/\/([^/?#]*@)?([^/?#]*)(.*)/s.exec(url) ?? [];
  // The driver takes what follows the first `@` for a host.
  if (/@./s.test(credentials)) throw wrongAddress(parameter, PERCENT_ENCODED, url);
  const isValid = (host: string) => {
    try {
      checkDriverUrl(parameter, { scheme, url: `${scheme}://${credentials}${host}${rest}` });
      return host !== '';
    } catch {
      return false;
    }
  };
  if (!hosts.split(',').every(isValid)) {
    const expected = rest.includes('@') ? PERCENT_ENCODED : `a URL such as ${scheme}://HOST/DATABASE`;
    throw wrongAddress(parameter, expected, url);
  }
}
