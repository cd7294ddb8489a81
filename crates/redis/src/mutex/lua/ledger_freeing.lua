-- Keeps the ledger around express_release.lua. Put behind ledger_holds.lua.
--
-- That script leaves a lock alone whose main key is missing. So the stand-in may come afterwards, and a hold that has ended needs no look.

local function freeing (script)
    local count, answer, ended = #ARGV, script(), {}
    local answers = count == 1 and { answer } or answer
    for at = 1, count do
        ended[#ended + 1] = answers[at] == 1 and KEYS[at] or nil
    end
    -- First, because one call may name a lock twice, which would then seem evicted.
    if ended[1] then
        call('ZREM', LEDGER, unpack(ended))
    end
    for at = 1, count do
        if answers[at] == 0 then
            restore(KEYS[at])
            note(KEYS[at])
        end
    end
    return answer
end
