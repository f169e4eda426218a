import { randomBytes } from 'node:crypto';
import type { CommitResult, ConditionalWrite } from '../engine.ts';
import { mayGrant, SUSPENDED, SUSPENSION } from './life.ts';
import { CHECK_CLOCK, RESULT_FIELD, timed } from './scripts.ts';

/** The maximum number of keys in one command. Lua can pass only 8,000 arguments. */
const MAX_KEYS_PER_COMMAND = 1000;
/** The expected version of a key that has no condition. */
const ANY = '*';

/**
 * Commits a batch of writes atomically.
 *
 * 1. If the lane has already run a commit with this number, return its stored result. The driver may resend a commit after
 *    reconnecting, and running it again would report a conflict with itself.
 * 2. Stop if the clock may have jumped forward (see CHECK_CLOCK). Also stop if the store is suspended (see life.ts) and a
 *    write may grant a lock.
 * 3. For each write, check its sessions and versions. If they pass, take a new version (if it has puts), apply its changes, and
 *    publish its messages.
 * 4. If anything was written, store the result for step 1.
 *
 * A lock can need this script twice, so for speed it takes flat arguments, and handles all keys of a write with one command of
 * each kind.
 *
 * ARGV: 1 the latest possible time; 2 the lane's field of `state`; 3 the number of the commit, which is higher than the lane's
 * last one, or 0 if the batch only checks conditions; 4 "1" if it may grant a lock. Then for each write:
 *
 * - five counts: sessions, puts, deletes, keys, messages;
 * - the sessions that must be alive;
 * - the keys: first of the puts, then of the deletes, then those that are only checked;
 * - for each key, how its stored text must begin: a version and a colon, "" if the key must not exist, or "*";
 * - the values of the puts;
 * - the channel and the text of each message. If the Redis user may not publish, waiting clients poll instead.
 *
 * Returns one word for each write: the version, or "ended" or "conflict" with the indexes of the sessions or keys, as in
 * "conflict,0,2".
 */
export const COMMIT = `${timed('ARGV[2]')}
local ARGV = ARGV
local number = tonumber(ARGV[3])
if number > 0 and state[5] then
  local last = tonumber(string.match(state[5], '^%d+'))
  if last == number then return { now, correction, string.match(state[5], '^%d+ %d+ (.*)$') } end
  if last > number then return redis.error_reply('REPEATED a commit before the last one') end
end
${CHECK_CLOCK}
if ARGV[4] == '1' then
  take_over()
  if state[4] ~= state[3] then ${SUSPENSION}
    local left = suspended_ms()
    if left > 0 then return redis.error_reply('${SUSPENDED} ' .. left) end
  end
end
local answers, wrote, at = {}, false, 5
while ARGV[at] do
  local sessions = at + 5
  local puts = sessions + tonumber(ARGV[at])
  local deletes = puts + tonumber(ARGV[at + 1])
  local checks = deletes + tonumber(ARGV[at + 2])
  local count = tonumber(ARGV[at + 3])
  local expected = puts + count
  local values = expected + count
  local messages = values + deletes - puts
  at = messages + 2 * tonumber(ARGV[at + 4])
  local refusal
  for i = sessions, puts - 1 do
    if not alive(ARGV[i]) then refusal = (refusal or 'ended') .. ',' .. (i - sessions) end
  end
  if not refusal then
    for from = puts, expected - 1, ${MAX_KEYS_PER_COMMAND} do
      local found = call('HMGET', VALUES, unpack(ARGV, from, math.min(from + ${MAX_KEYS_PER_COMMAND}, expected) - 1))
      for i = 1, #found do
        local stored, start = found[i], ARGV[from + i - 1 + count]
        if start ~= '${ANY}' and start ~= (stored and string.sub(stored, 1, math.max(#start, 1)) or '') then
          refusal = (refusal or 'conflict') .. ',' .. (from + i - 1 - puts)
        end
      end
    end
  end
  if refusal then answers[#answers + 1] = refusal
  else
    if deletes > puts then
      local lowest = take_over()
      if call('INCRBY', VERSION, '1') <= lowest then call('SET', VERSION, string.format('%.0f', lowest + 1)) end
    end
    local version = call('GET', VERSION) or '0'
    for from = puts, deletes - 1, ${MAX_KEYS_PER_COMMAND} do
      local fields, members, n = {}, {}, 0
      for i = from, math.min(from + ${MAX_KEYS_PER_COMMAND}, deletes) - 1 do
        n = n + 2
        fields[n - 1], fields[n] = ARGV[i], version .. ':' .. ARGV[values + i - puts]
        members[n - 1], members[n] = '0', ARGV[i]
      end
      call('HSET', VALUES, unpack(fields, 1, n))
      call('ZADD', INDEX, unpack(members, 1, n))
    end
    for from = deletes, checks - 1, ${MAX_KEYS_PER_COMMAND} do
      local to = math.min(from + ${MAX_KEYS_PER_COMMAND}, checks) - 1
      call('HDEL', VALUES, unpack(ARGV, from, to))
      call('ZREM', INDEX, unpack(ARGV, from, to))
    end
    for i = messages, at - 1, 2 do redis.pcall('PUBLISH', ARGV[i], version .. ' ' .. ARGV[i + 1]) end
    answers[#answers + 1] = version
    wrote = true
  end
end
local answer = table.concat(answers, ' ')
if wrote and number > 0 then
  local remembered = { ARGV[2], ARGV[3] .. ' ' .. time[1] .. ' ' .. answer }
  -- Only take_over may move this time past a failover.
  if lowest then remembered[3], remembered[4] = 'renewed', now end
  call('HSET', STATE, unpack(remembered))
end
return { now, correction, answer }
`;

/** A series of numbered commits. Redis remembers only its last response, so concurrent commits use different lanes. */
export class Lane {
  readonly field = RESULT_FIELD + randomBytes(12).toString('hex');
  running = 0;
  #number = 0;

  nextNumber(): number {
    this.#number += 1;
    return this.#number;
  }
}

/** A batch of writes in the form of the script {@link COMMIT}. */
export class Batch {
  /** The script's arguments from the fourth on. */
  readonly args: (string | number)[] = [];
  readonly #writes: { readonly alive: readonly string[]; readonly keys: readonly string[] }[] = [];

  /** @param channels the prefix of all inbox channels. */
  constructor(writes: readonly ConditionalWrite[], channels: string) {
    const { args } = this;
    args.push(Number(writes.some(mayGrant)));
    for (const { conditions, alive, puts, deletes, messages } of writes) {
      const keys = puts.map(({ key }) => key).concat(deletes);
      const expectedPrefixes = keys.map(() => ANY);
      const unchecked = new Map(keys.map((key, row) => [key, row]));
      for (const { key, version } of conditions) {
        const row = unchecked.get(key) ?? keys.push(key) - 1;
        unchecked.delete(key);
        expectedPrefixes[row] = version === null ? '' : `${version}:`;
      }
      args.push(alive.length, puts.length, deletes.length, keys.length, messages.length);
      for (const list of [alive, keys, expectedPrefixes]) for (const item of list) args.push(item);
      for (const { value } of puts) args.push(value);
      for (const { inbox, text } of messages) args.push(channels + inbox, text);
      this.#writes.push({ alive, keys });
    }
  }

  /** The result of each write, in the order of the batch. */
  results(response: string): CommitResult[] {
    const words = response.split(' ');
    return this.#writes.map(({ alive, keys }, i) => {
      const [kind = '', ...indexes] = words[i]?.split(',') ?? [];
      const named = (list: readonly string[]) => indexes.map((index) => list[Number(index)] ?? '');
      if (kind === 'ended') return { kind: 'sessionsEnded', sessions: named(alive) };
      return kind === 'conflict' ? { kind, keys: named(keys) } : { kind: 'committed', version: BigInt(kind) };
    });
  }
}
