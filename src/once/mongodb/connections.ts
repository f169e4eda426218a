import { clientFor } from '../../engines/mongodb/from-address.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { UrlAddress } from '../../input/address.ts';
import { type ConnectionOptions, type Connections, TIMEOUT_MS, withStore } from '../own/connections.ts';
import { mongodbOnceStore } from './store.ts';

export async function openMongodb(
  address: UrlAddress,
  { table, hasTimeout }: ConnectionOptions,
): Promise<Connections> {
  // The driver would use `test`, which all applications on the server share, and which may not be where the records are.
  if (!/:\/\/[^/]*\/[^?]/.test(address.url))
    throw new FenceUsageError(
      'once',
      "onceStore needs the name of the database in the connection string's path, as in mongodb://HOST/shop?authSource=admin. " +
        'If you already have records, name the database that has their collection, or old operations run again.',
    );
  const client = await clientFor('address', {
    ...address,
    url: hasTimeout ? withTimeout(address.url) : address.url,
  });
  return withStore(
    () => client.close(),
    async () => mongodbOnceStore(await client.connect(), table === undefined ? {} : { collection: table }),
  );
}

/** A timeout in the connection string takes precedence. */
function withTimeout(url: string): string {
  if (/[?&](socket)?timeoutMS=/i.test(url)) return url;
  const start = url.includes('?') ? url.replace(/[^?&]$/, '$&&') : `${url}?`;
  return `${start}socketTimeoutMS=${TIMEOUT_MS}`;
}
