-- Ends a hold and hands the lock on, or withdraws a waiter from the queue.
--
-- KEYS     as in words.lua
-- ARGV[1]  owner     ARGV[2]  what to do with the note of a theft from it: EXISTS, or DEL if the owner knows
-- returns  1 if the owner held the lock until now, 0 if it did not (any more), -1 if it was stolen. Doing it twice does no harm.

local owner = ARGV[1]
local deadline = state == 'shared' and call('ZSCORE', READERS, owner)
local freed = 0

if state == 'exclusive' and holder == owner then
    call('DEL', MAIN)
    state, freed = 'free', 1
elseif deadline then
    forget_readers({ owner })
    freed = tonumber(deadline) > now and 1 or 0
    if call('EXISTS', READERS) == 1 then
        stretch()
    else
        call('DEL', MAIN)
        state = 'free'
    end
elseif not forget_waiter(owner) then
    return -call(ARGV[2], theft_from(owner))
end

if call('EXISTS', QUEUE) == 0 then
    call('DEL', TURNS)
else
    if state == 'free' and freed == 1 and not is_semaphore then
        make_room()
    end
    settle()
    call_back()
end
return freed
