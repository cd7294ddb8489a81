-- The ledger's entries for locks. Put behind ledger.lua. An entry follows the expiry of the main key, which lasts as long as the longest hold.
-- READERS and INFO are those of words.lua, or nil in a script that lacks them.

-- To every script, also of a process without the ledger, this is an exclusive hold that nobody renews.
local STAND_IN = 'ipc-mutex:x evicted - {"mode":"exclusive","label":"evicted"}'

-- Puts the stand-in where the main key is gone before its time, or the keys of its readers are. Gives whether the main key was missing.
local function restore (main, READERS, INFO)
    local value = call('GET', main)
    if not value or value == 'ipc-mutex:s' and READERS and call('EXISTS', READERS, INFO) < 2 then
        local deadline = call('ZSCORE', LEDGER, main)
        -- A reader that keeps no ledger may last longer than the entry.
        local left = math.max(deadline and deadline - clock() or 0, value and call('PTTL', main) or 0)
        if left > 0 then
            replace(main, STAND_IN, left)
        end
    end
    return not value
end

-- Whether the hold with this <info> gets an entry. A holder that keeps no ledger would leave its entry behind, and a free lock would seem evicted.
local function keeps_ledger (info)
    return string.find(info, '"ledger":true', 1, true)
end

-- Makes the ledger say what the main key says. A script without the readers' keys has changed no shared hold.
local function note (main, READERS, INFO)
    local value = call('GET', main) or ''
    if value == STAND_IN or value == 'ipc-mutex:s' and not READERS then
        return
    elseif value == 'ipc-mutex:s' then
        value = call('HGET', INFO, call('ZREVRANGE', READERS, 0, 0)[1] or '') or ''
    end
    if keeps_ledger(value) then
        record(main, call('PTTL', main))
    else
        call('ZREM', LEDGER, main)
    end
end
