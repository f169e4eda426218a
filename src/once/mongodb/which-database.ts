import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { UrlAddress } from '../../input/address.ts';
import { UrlParameters } from '../../input/url-parameters.ts';

/**
 * Without a name, the driver would use `test`, and providers' URLs often name `admin` only to log in. All applications on the server
 * share those, and the records may be elsewhere.
 */
const SHARED_DATABASES = ['', 'admin', 'local', 'config'];

/** The database of a connection string, unless that is an application's own. It is empty if the string names none. */
export function sharedDatabaseIn({ url }: UrlAddress): string | undefined {
  const parameters = new UrlParameters('address', url);
  const database =
    parameters.get(parameters.names.find((name) => /^dbName$/i.test(name)) ?? '') ||
    (/:\/\/[^/?]*\/([^?]*)/.exec(url)?.[1] ?? '');
  return SHARED_DATABASES.includes(database) ? database : undefined;
}

/** @throws FenceUsageError if the connection string of `onceStore` leaves open where the records are */
export function checkDatabaseName(address: UrlAddress): void {
  const database = sharedDatabaseIn(address);
  if (database === undefined) return;
  throw new FenceUsageError(
    'once',
    "onceStore needs the name of your application's database in the connection string's path, as in mongodb://HOST/shop?authSource=admin. " +
      'If you already have records, name the database that has their collection, or old operations run again.' +
      (database && ` If they are in ${database}, use mongodbOnceStore(client, { database: '${database}' }).`),
  );
}
