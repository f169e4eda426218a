/**
 * Lua that converts a store of the release 4c317ed, which also has format 1. It follows `PRELUDE`. Each conversion is one command.
 *
 * That release kept ended sessions in a set, and did not note which server used the last version. Without that note, the next
 * version, if it is ahead of the clock, would jump as after a failover. So the note is added, unless this server was promoted: then it
 * may indeed lack versions.
 */
export const CONVERT_FIRST_LAYOUT = `
local probed = redis.pcall('ZSCORE', ENDED, '')
if type(probed) == 'table' and string.find(probed.err, 'WRONGTYPE') then call('ZUNIONSTORE', ENDED, 1, ENDED, 'WEIGHTS', 0) end
if format and revision == 0 and call('GET', VERSION) and not call('HGET', STATE, 'server') then
  local server = string.match(replication(), 'master_replid:(%w+)%s+master_replid2:0+%s')
  if server then redis.pcall('HSET', STATE, 'server', server) end
end
`;
