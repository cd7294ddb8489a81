-- What every script here begins with: the keys, how their values are written, and the fencing tokens.
--
-- KEYS[1] MAIN     string, the lock as 1.1.2 knows it: exists exactly while somebody holds the lock, and runs out with
--                  the hold. "ipc-mutex:x <owner> <token> <info>" is an exclusive hold of ours, "ipc-mutex:s" stands for
--                  the readers, anything else is a 1.1.2 process
-- KEYS[2] QUEUE    sorted set, owner -> ticket: who waits, first come first served; see PARKED in state.lua
-- KEYS[3] COUNTER  string, the last fencing token
-- KEYS[4] TURNS    string, "<gap until> <next gap due> <interval>" (ms): when 1.1.2 processes get a chance, see legacy.lua. A
--                  semaphore keeps the sum of its holders' weights here, see permits.lua
-- KEYS[5] BEATS    sorted set, owner -> until when (ms) the waiter counts as alive; renewed like a hold
-- KEYS[6] READERS  sorted set, owner -> until when (ms) the shared hold lasts
-- KEYS[7] INFO     hash, owner -> "<mode> <fenced> <ttl> <channel> <token> <info>" of each reader; for a waiter <token> is <asked>
-- KEYS[8] HIGH     string, the high-water mark of the clock, for the tokens of all locks in a cluster's slot. Other servers have one such key,
--                  which is not declared: a user who may not use it could not run the script. The server may refuse it
--
-- A script with other keys has HIGH after its last one: thefts.lua, records.lua and express_acquire.lua.
--
-- <mode> is x or s, <fenced> 1 or 0, <ttl> milliseconds, <channel> that of the waiter's own connection or 'poll', <token> digits or -, <asked> when the
-- waiter asked last (microseconds), <info> JSON for query.lua. All times are the server's own. Every key runs out by itself when nobody renews it.
--
-- A script is atomic on the server. Where it frees or keeps a hold, its first write is one that a server without free memory allows (DEL, ZREM,
-- PEXPIRE): then the server allows all later writes too.

local MAIN, QUEUE, COUNTER, TURNS, BEATS, READERS, INFO, HIGH = unpack(KEYS, 1, 8)

local call = redis.call

local function text (number)
    return string.format('%.0f', number)
end

-- Microseconds on the server's clock, as digits: to format so large a number takes longer than a command.
local micros
local function read_clock ()
    local clock = call('TIME')
    -- Redis gives strings, and Dragonfly integers.
    micros = clock[1] .. string.sub('00000' .. clock[2], -6)
end

-- The smallest number that is at least `least` and above `last`, all as digits. `last` may be absent or unreadable.
local function above (last, least)
    if not last or #last == #least and last < least then
        return least
    end
    return text(math.max((tonumber(last) or 0) + 1, tonumber(least)))
end

-- This script's last token, if both COUNTER and HIGH have it.
local latest
-- The server's clock, made to grow even if it is set back; the same for all locks of a script. False if HIGH is out of reach: under a narrow ACL,
-- on Dragonfly, or behind a proxy that shards keys.
local steady
-- Whether the last token's COUNTER was new. Then the next lock's probably is too, and a new COUNTER needs only one command.
local was_new

-- The next token: larger than all before it, also than those of a counter that was lost, since the server's clock is ahead of them, and than
-- those of a clock that was set back.
--
-- A process for which HIGH is out of reach has only COUNTER. So COUNTER lasts until the clock is a minute past the token, and the day that such
-- a process gives it is not cut short. With `is_lean`, COUNTER is written only if HIGH is out of reach. `declared` is HIGH, or nil outside a cluster.
local function mint (fenced, declared, is_lean)
    if fenced ~= '1' then
        return '-'
    elseif not micros then
        read_clock()
    end
    -- A parameter, because each outer local that a function uses costs the server an allocation in every call of the script.
    local HIGH = declared or '{/lock.IPC-Mutex-rpm}:token'
    if latest then
        latest = text(latest + 1)
        call('SET', HIGH, latest, 'KEEPTTL')
        call('SET', COUNTER, latest, 'KEEPTTL')
        return latest
    end
    -- In ms. A day is longer than a server's clock is ever set back.
    local MINUTE, DAY = '60000', '86400000'
    if steady == nil then
        local high = redis.pcall('SET', HIGH, micros, 'PX', DAY, 'GET')
        steady = type(high) ~= 'table' and above(high, micros)
        if steady and steady ~= micros then
            call('SET', HIGH, steady, 'PX', DAY)
        end
    end
    if is_lean and steady then
        return steady
    end
    if was_new and steady == micros and call('SET', COUNTER, micros, 'PX', MINUTE, 'NX') then
        latest = micros
        return micros
    end
    local last = call('SET', COUNTER, micros, 'KEEPTTL', 'GET')
    was_new = not last
    local token = above(last, steady or micros)
    latest = token == steady and token
    if token ~= micros then
        call('SET', COUNTER, token, 'KEEPTTL')
    elseif last and string.sub(last, 1, -7) == string.sub(micros, 1, -7) then
        -- The expiry was set within this second.
        return token
    end
    local keep = token ~= steady and DAY or token == micros and MINUTE or text(math.min((token - micros) / 1000 + MINUTE, tonumber(DAY)))
    if not last or call('PTTL', COUNTER) < tonumber(keep) then
        call('PEXPIRE', COUNTER, keep)
    end
    return token
end

local function hold (owner, token, ttl, info, ...)
    return call('SET', MAIN, 'ipc-mutex:x ' .. owner .. ' ' .. token .. ' ' .. info, 'PX', ttl, ...)
end
