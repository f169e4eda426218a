import { FIRST_MS, TOKENS_PER_MS, tokenAtExpression } from '../../tokens/clock-token.ts';
import { CLEANUP_TIMEOUT_MS, EXPIRY_BATCH_SIZE, EXPIRY_POLL_MS } from '../expiry-feed.ts';
import { MIN_JUMP } from '../versions.ts';
import { FLUSHES, LIFE, MAY_HAVE_LOADED_SNAPSHOT, SUSPEND_IF_PROMOTED } from './life.ts';

/*
 * The engine changes data in Redis only with these Lua scripts. Redis runs each script as one atomic step. Versions stay strings,
 * because a Lua number is exact only up to 2^53. Other numbers are converted with `tonumber`, because in Lua 5.4, which Dragonfly
 * uses, functions such as `math.max` reject a string.
 *
 * Each script gets the same KEYS. All of them have the same hash tag, so a Redis cluster stores them on one server:
 *   1 version   a counter: the highest version that was used
 *   2 values    hash: key → version ":" value
 *   3 index     sorted set of all keys, each with score 0. It finds ranges of keys in byte order
 *   4 ttls      hash: live session → its TTL in ms
 *   5 expiry    sorted set: live session → when it expires, in ms of the store's time
 *   6 ended     sorted set: ended session → when Redis may report it to an engine again, or 0 if no engine has it yet
 *   7 format    the format of the stored data
 *   8 state     hash: `correction` and `renewed` of the store's clock (see store-clock.ts); `server`, the replication id of the
 *               server that last used a new version; `revision`; the fields of life.ts; and those of {@link RESULT_FIELD}
 */
export const KEYS = ['version', 'values', 'index', 'ttls', 'expiry', 'ended', 'format', 'state'] as const;

/**
 * With a lane's id after it, the name of a field of `state`. Its value: the number of the lane's last commit that changed data,
 * the time in seconds, and the response, with spaces between them.
 */
export const RESULT_FIELD = 'answer:';

/** A time that never comes, in ms. */
export const NEVER_MS = 2 ** 52;

/**
 * A write that changes nothing. A full Redis rejects a script only if its first write may need memory. So after this line, a
 * script also runs on a full Redis.
 */
const EVEN_IF_FULL = `call('HDEL', STATE, '')`;

/** Fails on a replica, as a write would. A former primary may have outdated data. */
export const ONLY_ON_PRIMARY = `
if string.find(info('replication'), 'role:slave', 1, true) then return redis.error_reply('READONLY it is a replica') end
`;

export const PRELUDE = `
local VERSION, VALUES, INDEX, TTLS, EXPIRY, ENDED, FORMAT, STATE = unpack(KEYS)
local call = redis.call
local function finish(id)
  if call('ZREM', EXPIRY, id) == 1 then
    call('HDEL', TTLS, id)
    call('ZADD', ENDED, 0, id)
  end
end
local function info(section)
  local said = redis.pcall('INFO', section)
  return type(said) == 'string' and said or ''
end
`;

/**
 * The beginning of all scripts that depend on the time. These scripts return { now, correction, value }.
 *
 * Versions keep up with the clock: `take_over` returns the lowest that a new one may be. It must run before a script renews a
 * session or uses a new version.
 *
 * After a failover or a restart, Redis may have lost its latest writes, with versions that clients have already seen. Redis
 * gets a new replication id each time, so `take_over` notices this. If the version was ahead of the clock, as after a floor,
 * the clock does not help. It then rises by as much as a server can have used since the last stored write. A fixed amount would
 * not be enough: if the next server also fails immediately, its own raise can be lost too. A promoted replica has another
 * clock, so there the version goes some seconds ahead of it. It is also suspended (see life.ts).
 *
 * Some servers hide their replication id. There the version always stays some seconds ahead of the clock.
 *
 * @param field Lua for one more field of `state` to read, as `state[5]`.
 */
export function timed(field?: string): string {
  return `${PRELUDE}
local time = call('TIME')
local wall = tonumber(time[1]) * 1000 + math.floor(tonumber(time[2]) / 1000)
local state = call('HMGET', STATE, 'correction', 'renewed', 'server', 'granting'${field === undefined ? '' : `, ${field}`})
local correction, renewed = tonumber(state[1] or 0), tonumber(state[2] or ${FIRST_MS})
local now = wall + correction
if now < renewed then
  now, correction = renewed, renewed - wall
  call('HSET', STATE, 'correction', correction)
end
local function alive(id)
  local expires = call('ZSCORE', EXPIRY, id)
  if expires and tonumber(expires) > now then return true end
  if expires then finish(id) end
  return false
end
local lowest
local function take_over()
  if lowest then return lowest end
  lowest = ${tokenAtExpression('wall', 'math.min', 'math.max')}
  local said = info('replication')
  if state[3] and string.find(said, 'master_replid:' .. state[3], 1, true) then return lowest end
  local server = string.match(said, 'master_replid:(%w+)') or 'unknown'
  local ahead = lowest + ${MIN_JUMP}
  local is_promoted = state[3] and not string.find(said, 'master_replid2:0+%s')
  if server == 'unknown' or is_promoted then lowest = ahead end
  if state[3] == server then return lowest end${SUSPEND_IF_PROMOTED}
  local stored = tonumber(call('GET', VERSION) or 0)
  local lost = state[2] and ${TOKENS_PER_MS} * (now - renewed) or 0
  if stored + lost > ahead then call('INCRBY', VERSION, string.format('%.0f', ${MIN_JUMP} + lost))
  else call('SET', VERSION, string.format('%.0f', math.max(lowest, stored + lost))) end
  call('HSET', STATE, 'server', server, 'renewed', now)
  state[3] = server
  return lowest
end
`;
}

const TIMED = timed();

/** `next_due` returns the time until a session must be ended or cleaned up, in ms, or -1 if there are no sessions. */
const NEXT_DUE = `
local function next_due()
  local next = math.huge
  for _, times in ipairs({ EXPIRY, ENDED }) do
    local first = call('ZRANGE', times, 0, 0, 'WITHSCORES')
    if first[2] then next = math.min(next, math.max(0, tonumber(first[2]) - now)) end
  end
  return next < math.huge and next or -1
end
`;

/** `range_of` returns a flat list: key, stored text, key, stored text, and so on. */
const RANGE_OF = `
local function range_of(from, to, limit)
  local list = {}
  for _, key in ipairs(call('ZRANGEBYLEX', INDEX, from, to, 'LIMIT', 0, limit)) do
    list[#list + 1] = key
    list[#list + 1] = call('HGET', VALUES, key)
  end
  return list
end
`;

const RENEW = `${NEXT_DUE}
local function renew(id, ttl)
  take_over()
  call('ZADD', EXPIRY, now + tonumber(ttl), id)
  if renewed < now then call('HSET', STATE, 'renewed', now) end
  renewed = now
end
`;

/**
 * ARGV[1] is the latest time that Redis can have if its clock has not jumped forward. If the clock may have jumped and a
 * session would end, the script stops here. It has changed nothing, and its response has no value.
 */
export const CHECK_CLOCK = `
if now > tonumber(ARGV[1]) and #call('ZRANGEBYSCORE', EXPIRY, '-inf', now, 'LIMIT', 0, 1) > 0 then
  return { now, correction }
end
`;

/**
 * Reads keys and ranges of keys.
 *
 * ARGV: 1 JSON { k: keys, r: ranges [lower bound, upper bound, limit] }. The bounds have the form that the command ZRANGEBYLEX
 * needs. 2 "1" if a replica may respond.
 *
 * Returns first a list with the stored text of each key, or false if the key does not exist. Then comes a flat list for each
 * range: key, stored text, key, stored text, and so on. A stored text is a version, a colon and the value.
 */
export const READ = `${PRELUDE}${RANGE_OF}
if ARGV[2] ~= '1' then ${ONLY_ON_PRIMARY} end
local query = cjson.decode(ARGV[1])
local values = {}
for i, key in ipairs(query.k) do values[i] = call('HGET', VALUES, key) end
local answer = { values }
for _, range in ipairs(query.r) do answer[#answer + 1] = range_of(unpack(range)) end
return answer
`;

/**
 * Opens or renews a session.
 *
 * ARGV: 1 the latest possible time (see CHECK_CLOCK); 2 the session's id; 3 its TTL in ms; 4 the channel on which engines
 * announce sessions with a short TTL; 5 when the store was born, as far as the engine knows (see LIFE); 6 "1" to report the
 * eviction policy.
 *
 * Returns { 1, or 0 if a session with this id has ended; the next due time (see NEXT_DUE); the store's life; `INFO memory` or "" }.
 */
export const OPEN = `${TIMED}${CHECK_CLOCK}${RENEW}${LIFE}
local memory = ARGV[6] == '1' and info('memory') or ''
if not alive(ARGV[2]) and call('ZSCORE', ENDED, ARGV[2]) then return { now, correction, { 0, next_due(), life(ARGV[5]), memory } } end
call('HSET', TTLS, ARGV[2], ARGV[3])
renew(ARGV[2], ARGV[3])
if tonumber(ARGV[3]) < ${EXPIRY_POLL_MS} then redis.pcall('PUBLISH', ARGV[4], '0 ' .. ARGV[3]) end
return { now, correction, { 1, next_due(), life(ARGV[5], ARGV[3]), memory } }
`;

/**
 * Renews sessions, and reads a range of keys.
 *
 * ARGV: 1 the latest possible time (see CHECK_CLOCK); 2 to 4 a range as for READ, whose limit may be 0; 5 as for OPEN; then the
 * ids of the sessions.
 *
 * Returns { the ids of those that were alive, the next due time (see NEXT_DUE), the list of the range, the store's life }.
 */
export const KEEP_ALIVE = `${TIMED}${CHECK_CLOCK}${RENEW}${RANGE_OF}${LIFE}
${EVEN_IF_FULL}
local living = {}
for i = 6, #ARGV do
  if alive(ARGV[i]) then
    renew(ARGV[i], call('HGET', TTLS, ARGV[i]))
    living[#living + 1] = ARGV[i]
  end
end
return { now, correction, { living, next_due(), ARGV[4] == '0' and {} or range_of(unpack(ARGV, 2, 4)), life(ARGV[5]) } }
`;

/** Returns the store's life. */
export const READ_LIFE = `${TIMED}${LIFE}
${EVEN_IF_FULL}
return life('')
`;

/**
 * Returns { the store's life, `INFO memory` or "" }. Unlike {@link READ_LIFE}, it writes nothing, so it can run before the format has
 * been checked. A store that has never been used has no birth.
 */
export const PEEK = `${PRELUDE}${FLUSHES}
local found = redis.pcall('HMGET', STATE, 'born', 'longest')
local server = string.match(info('replication'), 'master_replid:(%w+)') or 'unknown'
local run = string.match(info('server'), 'run_id:(%w+)') or ''
return { { found[1] or '', server, found[2] or 0, flushes(), run }, info('memory') }
`;

/** Returns how long ago the server has started from a snapshot in ms, or -1 if it hasn't, or doesn't say. It writes nothing. */
export const RESTORED_AGO = `${PRELUDE}${MAY_HAVE_LOADED_SNAPSHOT}
local uptime = string.match(info('server'), 'uptime_in_seconds:(%d+)')
if not (uptime and string.find(info('persistence'), 'aof_enabled:0') and may_have_loaded_snapshot()) then return -1 end
-- The uptime can be up to a second too high.
return 1000 * math.max(0, tonumber(uptime) - 1)
`;

/**
 * Makes the store grant nothing until the leases from before its current life have run out. See life.ts.
 *
 * An emptied store is born at its next call, which can be hours after a restart. If the server has neither been flushed nor been a
 * replica, the loss is at least as old as the engine's connection to it. Its uptime wouldn't do, because the address may have just
 * moved to a spare server.
 *
 * ARGV: 1 the longest TTL of those leases, in ms; 2 the age of that connection in ms, or 0 if the server is still the same.
 */
export const SUSPEND = `${TIMED}${LIFE}
${EVEN_IF_FULL}
suspended_ms()
local found = call('HMGET', STATE, 'born', 'longest', 'suspended')
local lost, ttl, age = tonumber(found[1]), tonumber(ARGV[1]), tonumber(ARGV[2])
if flushes() == 0 and string.find(info('replication'), 'master_replid2:0+%s') then lost = math.min(lost, now - age) end
local longest, ends = math.max(tonumber(found[2] or 0), ttl), math.max(tonumber(found[3] or 0), lost + ttl)
call('HSET', STATE, 'longest', longest, 'suspended', ends, 'granting', '')
return 1
`;

/**
 * Returns for each session the time until it expires, in ms. The time is 0 if the session has ended. This script writes
 * nothing.
 *
 * ARGV: the ids of the sessions.
 */
export const TIMES_LEFT = `${PRELUDE}
local time, state = call('TIME'), call('HMGET', STATE, 'correction', 'renewed')
local now = math.max(tonumber(time[1]) * 1000 + math.floor(tonumber(time[2]) / 1000) + tonumber(state[1] or 0), tonumber(state[2] or 0))
local left = {}
for i, id in ipairs(ARGV) do left[i] = math.max(0, math.floor(tonumber(call('ZSCORE', EXPIRY, id) or now) - now)) end
return left
`;

/** Ends a session. ARGV: 1 the session's id. */
export const END = `${PRELUDE}
finish(ARGV[1])
return 1
`;

const FORGET_SESSIONS = `
if ARGV[1] ~= '' and #call('ZRANGEBYLEX', INDEX, '[' .. ARGV[1], '[' .. ARGV[1] .. '\\255', 'LIMIT', 0, 1) > 0 then return 0 end
for i = 2, #ARGV do call('ZREM', ENDED, ARGV[i]) end
return 1
`;

/**
 * Forgets ended sessions after their locks were removed. Does nothing if the store still has a key with the given prefix.
 *
 * ARGV: 1 the prefix, or "" to check no keys; then the ids of the sessions.
 */
export const FORGET = `${PRELUDE}${FORGET_SESSIONS}`;

/** {@link END} and then {@link FORGET}, with the arguments of the latter. */
export const DISCARD = `${PRELUDE}
finish(ARGV[2])${FORGET_SESSIONS}`;

/**
 * Ends expired sessions. Returns ended sessions whose locks the caller must remove.
 *
 * ARGV: 1 the latest possible time (see CHECK_CLOCK).
 *
 * Returns { ids of sessions, the next due time (see NEXT_DUE) }.
 */
export const POLL_EXPIRED = `${TIMED}${CHECK_CLOCK}${NEXT_DUE}
for _, id in ipairs(call('ZRANGEBYSCORE', EXPIRY, '-inf', now, 'LIMIT', 0, ${EXPIRY_BATCH_SIZE})) do finish(id) end
local taken = call('ZRANGEBYSCORE', ENDED, '-inf', now, 'LIMIT', 0, ${EXPIRY_BATCH_SIZE})
if #taken > 0 then ${EVEN_IF_FULL} end
for _, id in ipairs(taken) do call('ZADD', ENDED, now + ${CLEANUP_TIMEOUT_MS}, id) end
return { now, correction, { taken, next_due() } }
`;

/**
 * Sets the store's time back after the clock of Redis has jumped forward. See `store-clock.ts`. Does nothing if another engine
 * has already changed the correction.
 *
 * ARGV: 1 the correction that the caller has seen; 2 how far to set the time back, in ms.
 */
export const CORRECT = `${TIMED}
if correction ~= tonumber(ARGV[1]) then return 0 end
local ahead = tonumber(ARGV[2])
now = now - ahead
call('HSET', STATE, 'correction', correction - ahead, 'renewed', math.min(renewed, now))
local sessions = call('ZRANGEBYSCORE', EXPIRY, now, '+inf', 'WITHSCORES')
for i = 1, #sessions, 2 do
  local latest = now + tonumber(call('HGET', TTLS, sessions[i]))
  if tonumber(sessions[i + 1]) > latest then call('ZADD', EXPIRY, latest, sessions[i]) end
end
for _, id in ipairs(call('ZRANGEBYSCORE', ENDED, now + ${CLEANUP_TIMEOUT_MS}, '(${NEVER_MS}')) do call('ZADD', ENDED, 0, id) end
return 1
`;

/**
 * Makes all later versions higher than the given version. Returns the last version before this call.
 *
 * ARGV: 1 the version.
 */
export const RAISE = `${TIMED}
local function is_below(version) return #version < #ARGV[1] or (#version == #ARGV[1] and version < ARGV[1]) end
local before = call('GET', VERSION) or '0'
if is_below(before) then
  take_over()
  if is_below(call('GET', VERSION) or '0') then call('SET', VERSION, ARGV[1]) end
end
return before
`;
