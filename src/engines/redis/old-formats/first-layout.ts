/**
 * Lua that converts a store in the first layout, which also has format 1. It needs `PRELUDE`. Each conversion is one command.
 *
 * That layout keeps ended sessions in a plain set, and doesn't record which server used the last version. Without that record, a
 * version that is ahead of the clock would jump as it does after a failover. We therefore record this server, unless it was
 * promoted and so may really have lost versions.
 */
export const CONVERT_FIRST_LAYOUT = `
local probed = redis.pcall('ZSCORE', ENDED, '')
if type(probed) == 'table' and string.find(probed.err, 'WRONGTYPE') then call('ZUNIONSTORE', ENDED, 1, ENDED, 'WEIGHTS', 0) end
if format and revision == 0 and call('GET', VERSION) and not call('HGET', STATE, 'server') then
  local server = string.match(info('replication'), 'master_replid:(%w+)%s+master_replid2:0+%s')
  if server then redis.pcall('HSET', STATE, 'server', server) end
end
`;
