import { tokenAtExpression } from '../../tokens/clock-token.ts';
import type { CommitResult } from '../engine.ts';
import type { Pair } from '../pair.ts';
import { MIN_JUMP } from '../versions.ts';

/*
 * These two scripts commit a {@link Pair} like `COMMIT`, but with fewer arguments and no loops. In an unusual case (the session
 * isn't alive, the clock was set back, another server wrote last, or the store may be suspended), they change nothing and return "", and the engine falls
 * back to `COMMIT`. Otherwise their result has the same format as `COMMIT`'s.
 *
 * ARGV: 1 the lane's field of `state`; 2 the number of the commit; 3 the session; 4 and 5 the keys; 6 and 7 their values, or
 * how their stored texts must begin.
 */

/** The KEYS of both scripts. */
export const FAST_PATH_KEYS = ['version', 'values', 'index', 'expiry', 'state'] as const;

const PRELUDE = `
local call, ARGV = redis.call, ARGV
local VERSION, VALUES, INDEX, EXPIRY, STATE = unpack(KEYS)
local time, state = call('TIME'), call('HMGET', STATE, 'correction', 'renewed', 'server', ARGV[1], 'granting')
if state[4] then
  local number, last = tonumber(ARGV[2]), tonumber(string.match(state[4], '^%d+'))
  if last == number then return string.match(state[4], '^%d+ %d+ (.*)$') end
  if last > number then return redis.error_reply('REPEATED a commit before the last one') end
end
local wall = tonumber(time[1]) * 1000 + math.floor(tonumber(time[2]) / 1000)
local now = wall + tonumber(state[1] or 0)
if not state[2] or now < tonumber(state[2]) or tonumber(call('ZSCORE', EXPIRY, ARGV[3]) or now) <= now then return '' end
local found = call('HMGET', VALUES, ARGV[4], ARGV[5])
local function conflict(first, second) return 'conflict' .. (first and ',0' or '') .. (second and ',1' or '') end
`;

const CREATE = `${PRELUDE}
if state[5] ~= state[3] then return '' end
if found[1] or found[2] then return conflict(found[1], found[2]) end
local said, lowest = redis.pcall('INFO', 'replication'), ${tokenAtExpression('wall', 'math.min', 'math.max')}
if type(said) ~= 'string' then said = '' end
if not (state[3] and string.find(said, 'master_replid:' .. state[3], 1, true)) then
  if state[3] ~= 'unknown' or string.find(said, 'master_replid:%w') then return '' end
  lowest = lowest + ${MIN_JUMP}
end
local version
if call('INCRBY', VERSION, '1') > lowest then version = call('GET', VERSION)
else
  version = string.format('%.0f', lowest + 1)
  call('SET', VERSION, version)
end
call('HSET', VALUES, ARGV[4], version .. ':' .. ARGV[6], ARGV[5], version .. ':' .. ARGV[7])
call('ZADD', INDEX, '0', ARGV[4], '0', ARGV[5])
call('HSET', STATE, ARGV[1], ARGV[2] .. ' ' .. time[1] .. ' ' .. version, 'renewed', now)
return version
`;

const REMOVE = `${PRELUDE}
local first, second = string.sub(found[1] or '', 1, #ARGV[6]) ~= ARGV[6], string.sub(found[2] or '', 1, #ARGV[7]) ~= ARGV[7]
if first or second then return conflict(first, second) end
local version = call('GET', VERSION) or '0'
call('HDEL', VALUES, ARGV[4], ARGV[5])
call('ZREM', INDEX, ARGV[4], ARGV[5])
call('HSET', STATE, ARGV[1], ARGV[2] .. ' ' .. time[1] .. ' ' .. version)
return version
`;

export function fastPathScript({ values }: Pair): string {
  return values === undefined ? REMOVE : CREATE;
}

export function fastPathArguments(
  { alive, keys, values, versions }: Pair,
  field: string,
  number: number,
): (string | number)[] {
  return values === undefined
    ? [field, number, alive[0], keys[0], keys[1], `${versions[0]}:`, `${versions[1]}:`]
    : [field, number, alive[0], keys[0], keys[1], values[0], values[1]];
}

/** @returns `undefined` if `COMMIT` must decide. */
export function fastPathResult({ keys }: Pair, response: string): CommitResult | undefined {
  if (response === '') return undefined;
  if (!response.startsWith('conflict')) return { kind: 'committed', version: BigInt(response) };
  return { kind: 'conflict', keys: keys.filter((_, index) => response.includes(`,${index}`)) };
}
