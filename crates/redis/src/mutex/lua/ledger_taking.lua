-- Keeps the ledger around express_acquire.lua. Put behind ledger_holds.lua.
--
-- The locks that it takes get their entries in one command. An entry counts from a time after the write of its main key, so it lasts no shorter.

local function taking (script)
    local ARGV, count = ARGV, math.floor(#KEYS / 3)
    for at = 1, count do
        -- Only a lock with an entry can have been evicted.
        if call('ZSCORE', LEDGER, KEYS[2 * at - 1]) then
            restore(KEYS[2 * at - 1])
        end
    end
    trim(100)
    local answer = script()
    local answers, now, entries, read = count == 1 and { answer } or answer, clock(), {}, 0
    local deadline
    for at = 1, count do
        local main, word = KEYS[2 * at - 1], ARGV[read + 2]
        if word == '1' or word == '0' then
            deadline = keeps_ledger(ARGV[read + 4]) and digits(now + ARGV[read + 3])
            read = read + 3
        end
        read = read + 1
        if deadline and type(answers[at]) == 'string' then
            local last = #entries
            entries[last + 1], entries[last + 2] = deadline, main
        else
            note(main)
        end
    end
    if entries[1] then
        call('ZADD', LEDGER, unpack(entries))
    end
    return answer
end
