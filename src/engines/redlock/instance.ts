import type { RedisCommand, RedisHandle } from '../../adapters/redis.ts';
import { StoreUnusableError } from '../../errors/index.ts';
import { PinnedDatabase } from '../redis/database.ts';
import { evictionOf } from '../redis/eviction.ts';
import { unlessDenied } from '../redis/failures.ts';
import type { Keys } from './keys.ts';

/** One of Redlock's servers. */
export class Instance {
  /** Why this server must not be used, if its last check has found a reason. */
  rejection: StoreUnusableError | undefined;
  readonly #client: RedisHandle;
  readonly #keys: Keys;
  readonly #allowEviction: boolean;
  readonly #database: PinnedDatabase;
  #isAccepted = false;

  constructor(client: RedisHandle, keys: Keys, allowEviction: boolean) {
    this.#client = client;
    this.#keys = keys;
    this.#allowEviction = allowEviction;
    this.#database = new PinnedDatabase(client);
  }

  /**
   * Runs a script for a lock. Until the server has passed its check, that is sent along, and the script's response only counts if it
   * passes. So the check costs no round trip, and a server that was slow or down is checked when it comes back.
   */
  async run(script: string, name: string, args: readonly (string | number)[]): Promise<unknown> {
    const keys = this.#keys.of(this.#client, name);
    const send = (command: RedisCommand) => this.#client.send(command, { key: keys.lock });
    // Always send the whole script, and not only its hash. If a server does not know the hash, the script must be sent again. This
    // second request can arrive too late. For example, a client could release a lock before its request to take the lock arrives.
    // The lock would then stay taken.
    const running = send([
      'EVAL',
      this.#database.select(script),
      2,
      keys.lock,
      keys.counter,
      JSON.stringify(keys),
      ...args,
    ]);
    if (this.#isAccepted) return running;
    const [response] = await Promise.all([running, this.#database.pin(send), this.#checkEviction(send)]);
    this.#isAccepted = true;
    return response;
  }

  async #checkEviction(send: (command: RedisCommand) => Promise<unknown>): Promise<void> {
    if (this.#allowEviction) return;
    const info = await unlessDenied(send(['INFO', 'memory'])).finally(() => {
      this.rejection = undefined;
    });
    const { policy, evictsExpiringKeys } = evictionOf(info);
    if (!evictsExpiringKeys) return;
    this.rejection = new StoreUnusableError(
      "One of Redlock's servers",
      `its maxmemory-policy is ${policy}, so it deletes locks when it is full, and two processes can hold the same one. ` +
        "Redlock's keys expire, so set the policy to noeviction on every server. If a second holder does no harm, pass " +
        'allowEviction: true to redlock',
    );
    throw this.rejection;
  }
}
