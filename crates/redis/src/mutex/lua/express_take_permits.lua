-- For the express lane: takes permits of a semaphore, or a shared lock, that nobody uses; else does nothing. Put behind first_reader.lua.
--
-- KEYS     as in words.lua
-- ARGV and the answer as in express_acquire.lua

if call('EXISTS', MAIN, QUEUE, READERS) > 0 then
    return 0
end
local owner, fenced, ttl, info = unpack(ARGV)
read_clock()
local token = mint(fenced, HIGH)
first_reader(owner, fenced, ttl, '-', token, info)
return token
