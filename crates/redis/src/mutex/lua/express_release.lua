-- Ends each of several exclusive holds that nobody waits behind, and leaves the others as they are. The simplest case of release.lua.
--
-- KEYS     MAIN of each lock, then the QUEUE of each; see words.lua
-- ARGV     for each lock, how the main key begins if it is the owner's
-- returns  for each lock 1 if the hold was ended, 0 if not: somebody waits, or the owner does not hold the lock. The answer for one lock is no list.
--
-- The only write comes last, so after an error no hold has ended.
-- TURNS is not among the keys, each of which costs about as much as a command. It is written only while somebody waits, and a holder that has waited
-- uses release.lua. If that holder was killed or robbed, TURNS expires.

local KEYS, ARGV, call, find = KEYS, ARGV, redis.call, string.find
local count = #ARGV
if count == 1 then
    return find(call('GET', KEYS[1]) or '', ARGV[1], 1, true) == 1 and call('EXISTS', KEYS[2]) == 0 and call('DEL', KEYS[1]) and 1 or 0
end
local are_alone = call('EXISTS', unpack(KEYS, count + 1, 2 * count)) == 0
local answers, ended = {}, {}
for at = 1, count do
    if find(call('GET', KEYS[at]) or '', ARGV[at], 1, true) == 1 and (are_alone or call('EXISTS', KEYS[count + at]) == 0) then
        answers[at], ended[#ended + 1] = 1, KEYS[at]
    else
        answers[at] = 0
    end
end
if ended[1] then
    call('DEL', unpack(ended))
end
return answers
