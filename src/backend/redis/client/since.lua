-- Tells how long ago a process first saw this node as a primary. A promotion or a restart gives the node a new replication id.
--
-- KEYS[1]  the marker: "<replication id> <ms of the server's clock>"
-- ARGV[1]  the node's replication id
-- returns  milliseconds

local clock = redis.call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
local id, since = string.match(redis.call('GET', KEYS[1]) or '', '^(%S+) (%d+)')
if id == ARGV[1] and tonumber(since) <= now then
    return now - since
end
redis.call('SET', KEYS[1], string.format('%s %.0f', ARGV[1], now))
return 0
