-- Ends a hold and hands the lock on, or withdraws a waiter from the queue.
--
-- KEYS     as in words.lua
-- ARGV[1]  owner     ARGV[2]  what to do with the note of a theft from it: EXISTS, or DEL if the owner knows
-- returns  1 if the owner held the lock until now, 0 if it did not (any more), -1 if it was stolen. Doing it twice does no harm.

local owner = ARGV[1]
local freed = leave(owner)
if not freed then
    return was_robbed(owner, ARGV[2] == 'DEL') and -1 or 0
end
follow_readers()

if call('EXISTS', QUEUE) == 0 then
    call('DEL', TURNS)
else
    if state == 'free' and freed == 1 then
        make_room()
    end
    local is_still_held = state ~= 'free'
    settle()
    call_back()
    if is_still_held then
        -- The waiter that knew the expiry has left, or the reader that lasted longest.
        announce_expiry()
    end
end
return freed
