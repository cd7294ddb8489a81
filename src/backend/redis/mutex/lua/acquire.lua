-- Takes the lock, or a place in the queue, or says that it is taken.
--
-- KEYS     as in words.lua
-- ARGV[1]  owner     ARGV[2]  mode, x or s     ARGV[3]  attempt, wait, join or try     ARGV[4]  fenced, 1 or 0
-- ARGV[5]  ttl (ms)  ARGV[6]  channel on which the owner's connection listens    ARGV[7]  info (JSON)
-- To wait is to have a place, and to be told of the grant here. To join is the same for an owner that has none yet: the place that it
-- has belongs to a question that was asked later, which came sooner, on another connection.
-- returns  { microseconds of the server's clock, answer }, the answer one of { 'held', token or '-' }, { 'busy' } and what place()
--          gives. Asked again by the same owner it finds the hold or the place that is already there, and renews it.

local owner, mode, attempt, fenced, ttl, channel, info = unpack(ARGV)
local queued = call('ZSCORE', QUEUE, owner)

local function wait ()
    if not queued then
        call('ZADD', QUEUE, text(last_ticket() + 1), owner)
    end
    keep_waiting(owner, queued or 0, ttl)
    call('HSET', INFO, owner, table.concat({ mode, fenced, ttl, channel, micros, info }, ' '))
    keep(tonumber(ttl), QUEUE, BEATS, INFO)
end

if queued and attempt == 'wait' then
    -- Before anybody is let in: it may have been passed over while its connection was not there.
    wait()
end
local may_enter = settle()
-- A place that was overdue is gone now.
queued = queued and call('ZSCORE', QUEUE, owner)
local answer = extend(owner, ttl)
if not answer and not queued and may_enter and (state == 'free' or mode == 's' and reserve(info)) then
    answer = take(owner, mint(fenced), mode, fenced, ttl, channel, info)
end
if not answer and attempt == 'try' then
    answer = { 'busy' }
end
if not answer then
    if not queued then
        wait()
    end
    if state == 'foreign' then
        note_foreign()
    end
    answer = place(owner)
end
return { micros, answer }
