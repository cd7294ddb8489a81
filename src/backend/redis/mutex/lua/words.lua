-- What every script here begins with: the keys, how their values are written, and the fencing tokens.
--
-- KEYS[1] MAIN     string, the lock as 1.1.2 knows it: exists exactly while somebody holds the lock, and runs out with
--                  the hold. "ipc-mutex:x <owner> <token> <info>" is an exclusive hold of ours, "ipc-mutex:s" stands for
--                  the readers, anything else is a 1.1.2 process
-- KEYS[2] QUEUE    sorted set, owner -> ticket: who waits, first come first served; see PARKED in state.lua
-- KEYS[3] COUNTER  string, the last fencing token
-- KEYS[4] TURNS    string, "<gap until> <next gap due> <interval>" (ms): when 1.1.2 processes get a chance, see legacy.lua
-- KEYS[5] BEATS    sorted set, owner -> until when (ms) the waiter counts as alive; renewed like a hold
-- KEYS[6] READERS  sorted set, owner -> until when (ms) the shared hold lasts
-- KEYS[7] INFO     hash, owner -> "<mode> <fenced> <ttl> <channel> <token> <info>" of each reader; for a waiter <token> is <asked>
-- Beside INFO: <INFO>:stolen:<owner>, for as long as the owner may believe in a hold that was stolen.
--
-- A script that needs only the first of them gets no more.
--
-- <mode> is x or s, <fenced> 1 or 0, <ttl> milliseconds, <channel> that of the waiter's own connection, <token> digits or -, <asked> when the
-- waiter asked last (microseconds), <info> JSON for query.lua. All times are the server's own. Every key runs out by itself when nobody renews it.
--
-- A script is atomic on the server. Where it frees or keeps a hold, its first write is one that a server without free memory allows (DEL, ZREM,
-- PEXPIRE): then the server allows all later writes too.

local MAIN, QUEUE, COUNTER, TURNS, BEATS, READERS, INFO = unpack(KEYS)
-- How long the last token is remembered: longer than a server's clock is ever set back.
local REMEMBER = '86400000'

local call = redis.call

local function text (number)
    return string.format('%.0f', number)
end

-- Microseconds on the server's clock, as digits: to format so large a number takes longer than a command.
local micros
local function read_clock ()
    local clock = call('TIME')
    micros = clock[1] .. string.sub('00000', #clock[2]) .. clock[2]
end

-- The next token: larger than all before it, also than those of a counter that was lost, since the server's clock is ahead of them, and than
-- those of a clock that was set back.
local function mint (fenced)
    if fenced ~= '1' then
        return '-'
    elseif not micros then
        read_clock()
    end
    local last = call('SET', COUNTER, micros, 'PX', REMEMBER, 'GET')
    if not last or #last == #micros and last < micros then
        return micros
    end
    local token = text(math.max((tonumber(last) or 0) + 1, tonumber(micros)))
    call('SET', COUNTER, token, 'PX', REMEMBER)
    return token
end

local function hold (owner, token, ttl, info)
    call('SET', MAIN, 'ipc-mutex:x ' .. owner .. ' ' .. token .. ' ' .. info, 'PX', ttl)
end
