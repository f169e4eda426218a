import { readAddress } from '../../input/address.ts';
import type { Ping } from './responsive.ts';

/**
 * Pings a database on a new connection.
 *
 * @param isLoginEnough a pooler in front of Postgres may queue a query until the command's own slow one has finished
 */
export async function pingAt(address: string, isLoginEnough: boolean): Promise<Ping> {
  const place = readAddress('db', address);
  if (place.scheme === undefined) return { response: Promise.resolve() };
  if (place.scheme.startsWith('mongodb')) return (await import('./mongodb.ts')).pingMongodb(place);
  if (!place.scheme.startsWith('postgres')) return (await import('./mysql.ts')).pingMysql('db', place.url);
  const { pgOpener } = await import('../../engines/postgres/opener.ts');
  return (await import('./postgres-connection.ts')).pingPostgres(await pgOpener('db', place), isLoginEnough);
}
