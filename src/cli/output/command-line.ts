/** Writes commands that an operator can paste into a Unix shell as they are. */

import { withoutPassword } from '../../errors/passwords.ts';
import { urlsIn } from '../../input/address.ts';
import { isStartedByNpm } from '../npm-shell.ts';
import { type Place, storeName } from '../stores/store.ts';
import { escaped } from './escapes.ts';

/** Stands for a connection string that can't be printed. It isn't `PAWL_DB`, because that may name another store. */
const VARIABLE = 'LOCKS_URL';

/**
 * A command for the lock or job `name`, in the same store as the current command.
 *
 * @returns an indented line, which must not be wrapped, and any line that the operator has to read first
 */
export function commandLines(command: string, name: string, flags: readonly string[], place: Place): string {
  const { db, schema, server } = place;
  const [flag, variable, address] =
    server === undefined ? ['--db', 'PAWL_DB', db] : ['--server', 'PAWL_SERVER', server];
  const url = address?.includes('://') ? address.trim() : undefined;
  const isSecret = url !== undefined && urlsIn(url).some(mayHavePassword);
  const isInherited = process.env[variable]?.trim() === url;
  const value = isSecret ? `"$${isInherited ? variable : VARIABLE}"` : quoted(url ?? storeName(place));
  const words = [
    isStartedByNpm() ? 'npx pawl' : 'pawl',
    command,
    quoted(escaped(name)),
    ...flags,
    flag,
    value,
  ];
  if (schema !== undefined) words.push('--schema', quoted(schema));
  const note = `  (First set ${VARIABLE} to the URL that you gave ${flag}, which may have a password.)\n`;
  return `${isSecret && !isInherited ? note : ''}  ${words.join(' ')}\n`;
}

/** For other stores, a name without a password before the `@` can itself be the secret. */
function mayHavePassword(url: string): boolean {
  const rest = url.replace(/^((?:postgres(?:ql)?|mysql|mariadb):\/\/)[\w.-]+@/, '$1');
  return withoutPassword(rest) !== rest;
}

function quoted(word: string): string {
  return /^[\w@+:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}
