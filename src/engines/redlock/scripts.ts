/*
 * The Lua scripts that run on each Redis server. Redis runs a script atomically. Tokens stay strings, because a Lua number is
 * exact only up to 2^53.
 *
 * A lock's scripts get the KEYS 1 lock and 2 counter, and its `LockKeys` (see keys.ts) as JSON in ARGV[1]. The other keys are
 * not declared. Errors on older keys are ignored, because if an ACL or a cluster blocks them, nothing was stored there.
 */

const FORMAT = 1;
const REVISION = 1;

const STATE = `
local function lower(a, b)
  if #a ~= #b then return #a < #b end
  return a < b
end
local function is_counter(value)
  return type(value) == 'string' and string.match(value, '^[1-9]%d*$')
end
local function parse(key, state)
  local format, revision, floor = string.match(state or '${FORMAT}.${REVISION} 0', '^(%d+)%.(%d+) (%d+)$')
  if not format then error({ err = 'ERR the key "' .. key .. '" was not written by Pawl' }) end
  if tonumber(format) > ${FORMAT} then
    error({ err = 'ERR the locks have format ' .. format .. ', but this version reads only up to ${FORMAT}. Upgrade Pawl' })
  end
  return floor, format .. '.' .. revision
end`;

const LOCK = `
local value = ARGV[2]`;

/**
 * Takes the lock on one server, and raises its counter to the floor and to the older counters.
 *
 * ARGV: 2 the random value of this attempt; 3 the TTL in ms.
 *
 * Returns the counter, or nil if another client has the lock. After a broken connection, the driver may send the script twice. So
 * the script also succeeds if the lock already has this value.
 */
export const TAKE = `${STATE}${LOCK}
local keys = cjson.decode(ARGV[1])
local state = redis.pcall('GET', keys.state)
if type(state) == 'table' then
  if not string.match(state.err, 'local key') and not string.match(state.err, 'slot') then return state end
  state = nil
end
local least, numbers = parse(keys.state, state)
if state == false then redis.call('SET', keys.state, numbers .. ' 0') end
for _, older in ipairs(keys.older) do
  local counter, other = redis.pcall('GET', older.counter), older.state and redis.pcall('GET', older.state)
  if is_counter(counter) and lower(least, counter) then least = counter end
  local floor = type(other) == 'string' and string.match(other, ' (%d+)$')
  if floor and lower(least, floor) then least = floor end
end
if not redis.call('SET', KEYS[1], value, 'NX', 'PX', ARGV[3]) and redis.call('GET', KEYS[1]) ~= value then
  return false
end
local counter = redis.call('GET', KEYS[2]) or '0'
if (counter ~= '0' and not is_counter(counter)) or not lower(counter, least) then return counter end
redis.call('SET', KEYS[2], least)
return least
`;

/**
 * Stores the new token on one server.
 *
 * ARGV: 2 the random value of this attempt; 3 the token.
 *
 * Returns 1, or 0 if the lock does not have this value any more. Also returns 0 if the server already has this token or a
 * higher one. This can happen if the client did not wait for this server's response when it chose the token.
 */
export const CONFIRM = `${STATE}${LOCK}
local token = ARGV[3]
if redis.call('GET', KEYS[1]) ~= value or not lower(redis.call('GET', KEYS[2]) or '0', token) then return 0 end
redis.call('SET', KEYS[2], token)
return 1
`;

/**
 * Gives the lock its whole TTL again on one server. Returns 1, or 0 if the lock does not have this value any more.
 *
 * ARGV: 2 the random value of the grant; 3 the TTL in ms.
 */
export const EXTEND = `${LOCK}
if redis.call('GET', KEYS[1]) ~= value then return 0 end
return redis.call('PEXPIRE', KEYS[1], ARGV[3])
`;

/**
 * Releases the lock on one server. Returns 1, or 0 if the lock does not have this value any more.
 *
 * ARGV: 2 the random value of the grant.
 */
export const RELEASE = `${LOCK}
if redis.call('GET', KEYS[1]) ~= value then return 0 end
return redis.call('DEL', KEYS[1])
`;

/**
 * Deletes the counters of free locks, and raises the floor to the highest of them. So the counter that {@link TAKE} reads never
 * falls. Returns the number of deleted counters.
 *
 * KEYS: 1 the state; then pairs of a lock and its counter.
 */
export const FORGET = `${STATE}
local floor, numbers = parse(KEYS[1], redis.call('GET', KEYS[1]))
local free = {}
for i = 2, #KEYS, 2 do
  local counter = redis.pcall('GET', KEYS[i + 1])
  if is_counter(counter) and redis.pcall('GET', KEYS[i]) == false then
    if lower(floor, counter) then floor = counter end
    free[#free + 1] = KEYS[i + 1]
  end
end
redis.call('SET', KEYS[1], numbers .. ' ' .. floor)
for _, key in ipairs(free) do redis.call('DEL', key) end
return #free
`;

/** Parses a server's response to {@link CONFIRM}, {@link EXTEND} or {@link RELEASE}. @returns `undefined` for a no vote. */
export function readDone(response: unknown): true | undefined {
  return Number(response) === 1 ? true : undefined;
}
