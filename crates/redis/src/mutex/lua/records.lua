-- Performs operations on records, in their order. Put behind reservation.lua, or behind ledger_reservation.lua.
--
-- KEYS     MAIN of the first operation, by which a proxy finds the shard. For each operation its record, and for a write also COUNTER. In a cluster, HIGH
-- ARGV[1]  a letter for each operation: r reads, d deletes, w writes
-- ARGV[2]  how many bytes the ledger may take, or ''
-- then     for d, the expected version. For w, the expected version or '', the body, the key's life (ms) or '', and the length of its ledger entry (ms) or ''
-- returns  the time (microseconds), and for each operation what perform() gives, or 0 if the operation was not performed
--
-- The error of a lone operation is that of the script. Among several, a failed operation answers 0, and learns the error from a call of its own.
-- But one that has swapped must not be repeated, so it answers with its error.

local KEYS, ARGV, kinds = KEYS, ARGV, ARGV[1]
local READ, DELETE = string.byte('rd', 1, 2)
local first_write, _, writes = string.find(kinds, 'w', 1, true), string.gsub(kinds, 'w', '')
HIGH = KEYS[2 + #kinds + writes]

-- A full server refuses only a script's first write, and no deletion. So the first write among several operations draws a token: otherwise a release, a
-- trim or a restored record would carry the new records past the limit.
local may_write = true
if first_write and #kinds > 1 then
    COUNTER = KEYS[first_write + 2]
    may_write = pcall(mint, '1', HIGH, true)
end

local function begin (RECORD, ...)
    return perform(RECORD, call('GET', RECORD), ...)
end

local function answer (...)
    if #kinds == 1 then
        return begin(...)
    end
    has_swapped = false
    local is_done, outcome = pcall(begin, ...)
    if is_done then
        return outcome
    end
    return has_swapped and { err = 'ERR ' .. tostring(type(outcome) == 'table' and outcome.err or outcome) } or 0
end

local answers, key, word = { micros }, 2, 3
for at = 1, #kinds do
    local kind = string.byte(kinds, at)
    if kind == READ then
        answers[at + 1] = answer(KEYS[key])
        key = key + 1
    elseif kind == DELETE then
        answers[at + 1] = answer(KEYS[key], ARGV[word], '', '', '')
        key, word = key + 1, word + 1
    else
        COUNTER = KEYS[key + 1]
        answers[at + 1] = not may_write and 0 or answer(KEYS[key], unpack(ARGV, word, word + 3))
        key, word = key + 2, word + 4
    end
end
return answers
