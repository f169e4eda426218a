import type { RedisCommand, RedisHandle } from '../../adapters/redis.ts';
import { unlessDenied } from './failures.ts';

/** Asks before it tries, because Redis logs each command that it denies, and the documented ACL has no `SELECT` in database 0. */
const CAN_SELECT = `
local is_known, is_allowed = pcall(function() return redis.acl_check_cmd('SELECT', '0') end)
if is_known and not is_allowed then return 0 end
return redis.pcall('SELECT', 0).err and 0 or 1
`;

/** Reads the database's number from the response to `CLIENT INFO`. */
export function databaseIn(clientInfo: unknown): number | undefined {
  const [, database] = / db=(\d+)/.exec(String(clientInfo)) ?? [];
  return database === undefined ? undefined : Number(database);
}

/**
 * Keeps Pawl's scripts in one database. If they followed the application's `select()` to another one, the locks that others hold
 * would look free. A `SELECT` inside a script only lasts for that script, so the application's own commands aren't affected.
 */
export class PinnedDatabase {
  readonly #client: RedisHandle;
  readonly #scripts = new Map<string, string>();
  /** The database that scripts select. Until it is known, they go wherever the client means to go. */
  #database: number | undefined;
  /** Whether Redis has confirmed that the connection is in database 0, and that scripts may select it. */
  #canSelectZero = false;

  constructor(client: RedisHandle) {
    this.#client = client;
  }

  /**
   * Pins the database that the client is in now.
   *
   * @param check gets its number first, and can throw to reject it.
   * @throws errors of the driver
   */
  async pin(
    send: (command: RedisCommand) => Promise<unknown>,
    check?: (database: number) => void,
  ): Promise<void> {
    if (this.#client.isCluster || this.#database !== undefined) return;
    const [info, canSelect] = await Promise.all([
      unlessDenied(send(['CLIENT', 'INFO'])),
      unlessDenied(send(['EVAL', CAN_SELECT, 0])),
    ]);
    const [reported, intended] = [databaseIn(info), this.#client.intendedDatabase?.()];
    const database = intended || (reported ?? intended);
    if (database === undefined) return;
    check?.(database);
    this.#database ??= database;
    // Without a report, a proxy may have put the connection into another database than the client thinks.
    this.#canSelectZero = reported === 0 && canSelect === '1';
  }

  /** Makes a script select the database. If the server or the user has no `SELECT`, it stays where the connection is. */
  select(script: string): string {
    const intended = this.#client.intendedDatabase?.();
    if (this.#database === undefined) return intended ? selecting(intended, script) : script;
    if (this.#database === 0 && !this.#canSelectZero && !intended) return script;
    let pinned = this.#scripts.get(script);
    if (pinned === undefined) {
      pinned = selecting(this.#database, script);
      this.#scripts.set(script, pinned);
    }
    return pinned;
  }
}

function selecting(database: number, script: string): string {
  return `redis.pcall('SELECT', '${database}')${script}`;
}
