/*
 * The Lua scripts that run on each Redis server. Redis runs a script as one atomic step. Tokens stay strings, because a Lua
 * number is exact only up to 2^53.
 *
 * Each script gets the same KEYS:
 *   1 lock    the random value of the attempt that has the lock on this server. The key expires with the lock's TTL.
 *   2 token   the highest token that was stored on this server. The key never expires.
 *
 * The npm package `redlock` (versions 4 and 5) stores a lock in the same way: the key is the lock's name, and the value is
 * random. The package never changes a lock with another value. So Pawl and the package respect each other's locks.
 */

/** The prefix of the keys that store tokens. After the prefix comes the lock's name. */
export const TOKEN_PREFIX = 'pawl:token:';

/** The two Redis keys of a lock. */
export function redlockKeys(name: string): readonly [lock: string, token: string] {
  return [name, TOKEN_PREFIX + name];
}

/**
 * Takes the lock on one server.
 *
 * ARGV: 1 the random value of this attempt; 2 the TTL in ms.
 *
 * Returns the highest token that the server has stored, or nil if another client has the lock. After a broken connection, the
 * driver may send the script twice. So the script also succeeds if the lock already has this value.
 */
export const TAKE = `
if not redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) and redis.call('GET', KEYS[1]) ~= ARGV[1] then
  return false
end
return redis.call('GET', KEYS[2]) or '0'
`;

/**
 * Stores the new token on one server.
 *
 * ARGV: 1 the random value of this attempt; 2 the token.
 *
 * Returns 1, or 0 if the lock does not have this value any more. Also returns 0 if the server already has this token or a higher
 * one. This can happen if the client did not wait for this server's answer when it chose the token.
 */
export const CONFIRM = `
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
local token, highest = ARGV[2], redis.call('GET', KEYS[2]) or '0'
if #token < #highest or (#token == #highest and token <= highest) then return 0 end
redis.call('SET', KEYS[2], token)
return 1
`;

/**
 * Gives the lock its whole TTL again on one server. Returns 1, or 0 if the lock does not have this value any more.
 *
 * ARGV: 1 the random value of the grant; 2 the TTL in ms.
 */
export const EXTEND = `
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('PEXPIRE', KEYS[1], ARGV[2])
`;

/**
 * Releases the lock on one server. Returns 1, or 0 if the lock does not have this value any more.
 *
 * ARGV: 1 the random value of the grant.
 */
export const RELEASE = `
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])
`;

/** Reads a server's answer to {@link CONFIRM}, {@link EXTEND} or {@link RELEASE}. @returns `undefined` if the server refused. */
export function readDone(answer: unknown): true | undefined {
  return Number(answer) === 1 ? true : undefined;
}
