import type { Client, ClientConfig, Pool, PoolConfig } from 'pg';
import type { UrlAddress } from '../../input/address.ts';
import { mentionsTls } from '../../input/tls-parameters.ts';
import { UrlParameters } from '../../input/url-parameters.ts';
import { isWorkerd } from '../../runtime/builtins.ts';
import { loadPg } from '../driver.ts';
import { withOptionalTls } from './optional-tls.ts';
import { urlForPg } from './url.ts';

/** Creates clients and pools for one connection string. Callers add their own limits and timeouts. */
export interface PgOpener {
  client(settings?: ClientConfig): Client;
  pool(settings?: PoolConfig): Pool;
}

/**
 * The only way from a connection string to Postgres, so that it means the same to the locks, `onceStore` and the commands. If
 * neither the string nor the environment chooses, each connection uses TLS if the server offers it.
 *
 * @param option the argument or flag that the connection string came from, for errors.
 * @throws InvalidArgumentError; StoreUnusableError if `pg` isn't installed, or a certificate file can't be read
 */
export async function pgOpener(option: string, address: UrlAddress): Promise<PgOpener> {
  const connectionString = await urlForPg(option, address);
  const pg = await loadPg();
  const triesTls =
    !mentionsTls(new UrlParameters(option, connectionString)) &&
    mayTryTls(new pg.Client({ connectionString }));
  const Client = triesTls ? withOptionalTls(pg.Client) : pg.Client;
  // Each client parses the string again, and so reads a certificate that has been renewed in place.
  return {
    client: (settings) => new Client({ ...settings, connectionString }),
    pool: (settings) => new pg.Pool({ ...settings, connectionString, Client }),
  };
}

/** @param sample a client that never connects. It shows what `pg` makes of the connection string and the environment. */
function mayTryTls(sample: Client): boolean {
  const hasChosen = Boolean(sample.ssl || process.env.PGSSLMODE);
  // `pg-native` has no `connection`, and tries TLS by itself. A Worker can't accept a certificate without verifying it.
  return !hasChosen && 'connection' in sample && !sample.host.startsWith('/') && !isWorkerd();
}
