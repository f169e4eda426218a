import { isIP } from 'node:net';
import { ForbiddenError } from '../../errors/index.ts';

/** Whether `host` (without port and brackets) is this machine. */
export function isLoopback(host: string): boolean {
  if (host === 'localhost' || host === '::1') return true;
  return isIP(host) === 4 && host.startsWith('127.');
}

/** The HTTP headers that tell from which web page a request comes. */
interface Whence {
  readonly origin?: string | undefined;
  readonly host?: string | undefined;
  /** Only browsers send this header. They send it even if they omit `origin`. */
  readonly 'sec-fetch-site'?: string | string[] | undefined;
}

/**
 * Refuses requests that web pages of other sites send through a user's browser. Without this check, such a page could use a
 * server on the user's machine that has no authentication. The page can even give this server a host name of its own (DNS
 * rebinding). So the host name is checked too.
 *
 * @param open whether the server has no authentication.
 * @throws ForbiddenError
 */
export function checkOrigin(headers: Whence, open: boolean): void {
  const { origin, host = '', 'sec-fetch-site': site } = headers;
  if (origin !== undefined && (!URL.canParse(origin) || new URL(origin).host !== host))
    throw new ForbiddenError('ask', 'from a web page of another site');
  if (!open || (origin === undefined && site === undefined)) return;
  const name = host.replace(/:\d*$/, '').replace(/^\[(.*)\]$/, '$1');
  if (!isLoopback(name) && isIP(name) === 0) throw new ForbiddenError('ask', `with the host name ${name}`);
}
