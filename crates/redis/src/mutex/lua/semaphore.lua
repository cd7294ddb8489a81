-- Releases and requests of one process for one semaphore, in one step.
--
-- KEYS     as in words.lua
-- ARGV[1]  the number of releases; then their owners; then requests, as in enter.lua
-- returns  { microseconds of the server's clock, 1 or 0 for each release as in release.lua, an answer for each request }

local releases, answers = tonumber(ARGV[1]), { micros }

if state == 'shared' then
    if releases == 0 and #ARGV > 1 then
        -- Changes nothing. As the first write, it lets a server without free memory refuse the requests: see words.lua.
        call('SET', MAIN, 'ipc-mutex:s', 'KEEPTTL')
    end
    load_sum()
end
local has_withdrawal = false
for at = 2, releases + 1 do
    answers[at] = leave(ARGV[at]) or 0
    has_withdrawal = has_withdrawal or answers[at] == 0
end
if releases > 0 then
    follow_readers()
end
enter(releases + 2, answers)
if has_withdrawal then
    -- The waiter that knew the expiry may have left.
    announce_expiry()
end
store_sum()
return answers
