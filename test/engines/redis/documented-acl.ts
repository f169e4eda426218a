import { readFileSync } from 'node:fs';

const page = readFileSync(new URL('../../../docs/databases/redis.md', import.meta.url), 'utf8');

/** The manual's ACL rules for the user `app`. */
export const DOCUMENTED_ACL = /^ACL SETUSER app (.*)$/m.exec(page)[1].split(' ');

/** The flags of a server whose user `app` has the password `dummy`, and only the manual's rules for this database. */
export function documentedUser(database: number): string[] {
  const more = database === 0 ? [] : [/other than 0, add `(.*?)`/.exec(page)[1]];
  return ['--user', 'app', 'on', '>dummy', ...DOCUMENTED_ACL, ...more];
}
