-- For the express lane: ends the only hold of a semaphore or shared lock that nobody waits for; else does nothing.
--
-- KEYS     MAIN, QUEUE, READERS and INFO of words.lua
-- ARGV[1]  owner
-- returns  as express_release.lua does
--
-- READERS outlasts a hold, and express_acquire.lua does not clear it. So the main key may be a writer's by now, or the ledger's stand-in.

local first, second = unpack(redis.call('ZRANGE', KEYS[3], 0, 1))
return first == ARGV[1] and not second and redis.call('EXISTS', KEYS[2]) == 0
    and redis.call('GET', KEYS[1]) == 'ipc-mutex:s'
    and redis.call('DEL', KEYS[1], KEYS[3], KEYS[4]) == 3 and 1 or 0
