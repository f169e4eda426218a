import { parseToken, type Token } from '../../token.ts';
import { type Bearer, type BearerRules, checkResource, checkRules, checkToken, claimOf } from '../bearer.ts';
import { FencedCommandError, FenceUsageError, StaleTokenError, TokenJumpError } from '../errors.ts';
import { type RedisArgument, type RedisClient, Script, sender } from './client.ts';

/** A Redis command with its arguments: `['HSET', 'account:1', 'balance', 150]`. */
export type RedisCommand = readonly [command: string, ...args: RedisArgument[]];

export interface RedisFenceOptions extends BearerRules {
  /** The text at the start of all keys of the fence. It must not contain `{`, `}` or `|`. Default: `pawl-fence`. */
  readonly prefix?: string | undefined;
}

/** A fence that stores its tokens in the same Redis as your data. One Lua script checks the token and writes. */
export interface RedisFence {
  /**
   * Stores the token. From then on, the fence refuses lower tokens. Call this before you first read the data (S8): then no
   * earlier holder can write after your read.
   *
   * @throws StaleTokenError, MissingTokenError, InvalidTokenError, InvalidSequencerError, TokenJumpError; errors of the driver,
   *   after which the token may be stored or not
   */
  raise(resource: string, bearer: Bearer): Promise<void>;
  /**
   * Checks the token and runs the commands in one atomic step.
   *
   * If a command fails, the commands before it stay in effect, since Redis has no rollback. The commands after it do not run.
   *
   * @returns the answers, in the order of the commands
   * @throws as {@link raise}; FencedCommandError if a command failed; FenceUsageError if the commands are invalid
   */
  commands(resource: string, bearer: Bearer, commands: readonly RedisCommand[]): Promise<unknown[]>;
  /**
   * Deletes the stored tokens that are lower than `below`, to save space. From then on, the fence refuses all tokens lower than
   * `below`, for every resource. This reads the names of all keys in the database, in batches.
   *
   * @param below the result of `pawl.oldestToken()`. A higher value could lock out present holders.
   * @returns the number of deleted tokens
   * @throws InvalidTokenError; FenceUsageError in a cluster, where no script can read a key that all resources share
   */
  forget(below: Token): Promise<number>;
  /** The Redis key that stores the highest token of the resource. */
  keyOf(resource: string): string;
  /** The highest token accepted so far. */
  highest(resource: string): Promise<Token | undefined>;
}

/**
 * Creates a fence for data in Redis.
 *
 * In a cluster, your commands can only use keys in the same hash slot as the fence's key. So put the name of the resource into
 * each key, in braces: `balance:{account-1}`. If the name itself has a part in braces, use only that part.
 *
 * The stored tokens are as durable as your data. Do not let Redis evict keys that have no expiry. If the fence's key is gone, the
 * fence accepts any token.
 *
 * @param client a connected client of `ioredis` (also a cluster) or `redis`
 * @throws FenceUsageError if an option is invalid
 */
export function redisFence(client: RedisClient, options: RedisFenceOptions = {}): RedisFence {
  const { prefix = 'pawl-fence', ...rules } = options;
  checkRules(options, { prefix: 1 });
  const send = sender(client);
  if (send === undefined) {
    throw new FenceUsageError('redis', 'A Redis fence needs a client of ioredis or of node-redis.');
  }
  if (typeof prefix !== 'string' || prefix === '' || /[{}|]/.test(prefix)) {
    throw new FenceUsageError('redis', 'The prefix of a fence must be a text without "{", "}" and "|".');
  }

  const commands = async (
    resource: string,
    bearer: Bearer,
    batch: readonly RedisCommand[],
  ): Promise<unknown[]> => {
    checkResource(resource);
    const { token, floor } = claimOf(resource, bearer, rules);
    const beyond = Buffer.byteLength(keyOf(resource)) - Buffer.byteLength(prefix);
    const args: RedisArgument[] = [token.toString(), floor.toString(), beyond];
    for (const command of checkBatch(resource, batch)) args.push(command.length, ...command);
    const answer = await FENCED.run(send, keyOf(resource), args);
    const [outcome, ...rest] = answer as [unknown, ...unknown[]];
    switch (String(outcome)) {
      case 'done':
        return rest;
      case 'stale':
        throw stale(resource, keyOf(resource), token, String(rest[0]));
      case 'jump':
        throw new TokenJumpError(resource, token, parseToken(String(rest[0])));
      default: {
        const index = Number(rest[0]);
        throw new FencedCommandError(resource, index, String(batch[index]?.[0]), String(rest[1]));
      }
    }
  };

  const raise = async (resource: string, bearer: Bearer): Promise<void> => {
    await commands(resource, bearer, []);
  };

  // Two different pairs of prefix and resource never get the same key. A prefix contains no `|` and no `{`, so the first of these
  // characters in a key ends the prefix.
  const keyOf = (resource: string): string =>
    /\{[^}]+\}/.test(resource) ? `${prefix}|${resource}` : `${prefix}:{${resource}}`;

  const highest = async (resource: string): Promise<Token | undefined> => {
    checkResource(resource);
    const answer = await send('GET', [keyOf(resource)]);
    return answer === null || answer === undefined ? undefined : parseToken(String(answer));
  };

  const forget = async (below: Token): Promise<number> => {
    checkToken(prefix, below);
    if (/cluster_enabled:1/.test(String(await send('INFO', ['cluster'])))) throw inCluster(prefix);
    await FORGET.run(send, prefix, [below.toString(), 'up to']);
    const pattern = `${prefix.replace(/[*?[\]\\^]/g, '\\$&')}[:|]*`;
    let [cursor, forgotten] = ['0', 0];
    do {
      const [next, keys] = (await send('SCAN', [cursor, 'MATCH', pattern, 'COUNT', 1000])) as [
        unknown,
        unknown[],
      ];
      const ofFence = keys
        .map(String)
        .filter((key) => key.startsWith(`${prefix}|`) || key.startsWith(`${prefix}:{`));
      const removed = await Promise.all(
        ofFence.map((key) => FORGET.run(send, key, [below.toString(), 'lower'])),
      );
      forgotten += removed.reduce<number>((sum, each) => sum + Number(each), 0);
      cursor = String(next);
    } while (cursor !== '0');
    return forgotten;
  };

  return { raise, commands, forget, keyOf, highest };
}

function stale(resource: string, key: string, token: Token, found: string): Error {
  const highest = parseToken(found);
  if (highest !== undefined) return new StaleTokenError(resource, token, highest);
  return new FenceUsageError(
    resource,
    `The key "${key}" has no token, so another program wrote it. Correct or remove it, or use another prefix.`,
  );
}

function inCluster(prefix: string): FenceUsageError {
  return new FenceUsageError(
    prefix,
    'In a Redis cluster, a fence cannot remove old entries, since no script can read a key that all resources share. Nothing was removed.',
  );
}

function checkBatch(resource: string, batch: readonly RedisCommand[]): readonly RedisCommand[] {
  const isArgument = (value: unknown) =>
    typeof value === 'string' || typeof value === 'number' || value instanceof Uint8Array;
  const fits = (command: unknown) =>
    Array.isArray(command) &&
    command.length > 0 &&
    command.length <= MOST_PARTS &&
    typeof command[0] === 'string' &&
    command.every(isArgument);
  if (Array.isArray(batch) && batch.every(fits)) return batch;
  throw new FenceUsageError(
    resource,
    `Each Redis command must be a list: first its name, then its arguments. They are texts, numbers or bytes, at most ${MOST_PARTS} in all.`,
  );
}

/**
 * Compares two tokens. Lua numbers are exact only up to 2^53, so the tokens are decimal strings. The longer string is the higher
 * token. Strings of the same length are compared as text.
 */
const LOWER = `
local function lower(a, b)
  if #a ~= #b then return #a < #b end
  return a < b
end`;

/**
 * Checks a token and runs the commands of a batch. KEYS[1] is the key of the resource. ARGV has:
 *
 * - 1: the token.
 * - 2: `floor`. The highest accepted token must not be lower than this. 0 means no condition.
 * - 3: the length of the key without the prefix, in bytes.
 * - From 4: for each command, the number of its parts, then the parts.
 *
 * The key that is only the prefix stores the lowest token that `forget` still allows. It counts for resources without a key of
 * their own. In a cluster, this key does not exist.
 *
 * Returns { "done", answer… }, { "stale", highest token }, { "jump", highest token or "0" }, or { "failed", index of the command
 * from 0, error of Redis }.
 */
export const FENCED = new Script(`${LOWER}
local token, floor = ARGV[1], ARGV[2]
local own = redis.call('GET', KEYS[1])
local highest = own or redis.pcall('GET', string.sub(KEYS[1], 1, -1 - ARGV[3]))
if type(highest) == 'table' then highest = false end
if highest and lower(token, highest) then return { 'stale', highest } end
if lower(highest or '0', floor) then return { 'jump', highest or '0' } end
if own ~= token then redis.call('SET', KEYS[1], token) end
local answers = { 'done' }
local at = 4
while ARGV[at] do
  local parts = tonumber(ARGV[at])
  local answer = redis.pcall(unpack(ARGV, at + 1, at + parts))
  if type(answer) == 'table' and answer.err then
    return { 'failed', tostring(#answers - 1), answer.err }
  end
  answers[#answers + 1] = answer
  at = at + 1 + parts
end
return answers
`);

/**
 * KEYS[1] is a key that stores a token. ARGV[1] is another token. ARGV[2] says what to do if the stored token is lower: "lower"
 * deletes the key, "up to" stores the other token instead. Returns the number of deleted keys.
 */
const FORGET = new Script(`${LOWER}
local own = redis.call('GET', KEYS[1])
if own and not lower(own, ARGV[1]) then return 0 end
if ARGV[2] == 'lower' then return own and redis.call('DEL', KEYS[1]) or 0 end
redis.call('SET', KEYS[1], ARGV[1])
return 0
`);

/** The maximum length of a command: its name and its arguments. The stack of Lua has no room for more. */
export const MOST_PARTS = 7000;
