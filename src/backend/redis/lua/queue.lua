-- Who waits, and who is next. Put behind state.lua and legacy.lua.

-- Whether a waiter listens there, at this server. What is published goes to replicas as well, one of which may be the former primary, with connections
-- that nobody has closed: a grant is published only if it is heard here.
local function is_heard (channel)
    return call('PUBSUB', 'NUMSUB', channel)[2] > 0
end

-- Brings the lock up to date: readers whose time is over leave, and a free lock (unless it is left free for 1.1.2) goes to the first waiter, or
-- to the run of shared ones at the head. Each is told over the channel of its connection: "<owner> <token> <asked>", the last being what the
-- waiter's entry says: which of its questions this answers. Dead waiters leave the queue. One whose connection is not there at this moment is passed
-- over but keeps its place: it may be reconnecting. Returns whether whoever comes now may have the lock: nobody who listens is before it.
local function settle ()
    if state == 'shared' then
        forget_readers(call('ZRANGEBYSCORE', READERS, '-inf', text(now)))
        if call('EXISTS', READERS) == 0 then
            call('DEL', MAIN)
            state = 'free'
        end
    elseif state == 'free' and call('EXISTS', READERS) == 1 then
        -- The main key was deleted, or taken after it had run out: the readers' holds are gone with it.
        forget_readers(call('ZRANGE', READERS, 0, -1))
    end
    local rank = 0
    while state == 'free' or state == 'shared' do
        local owner = call('ZRANGE', QUEUE, rank, rank)[1]
        if not owner then
            return true
        elseif state == 'free' and turns() > now then
            return false
        end
        local beat = tonumber(call('ZSCORE', BEATS, owner) or '0')
        local mode, fenced, ttl, channel, asked, info = string.match(call('HGET', INFO, owner) or '', ENTRY)
        if not mode or beat <= now then
            forget_waiter(owner)
        elseif not is_heard(channel) then
            rank = rank + 1
        elseif state == 'shared' and mode == 'x' then
            return false
        else
            local minted = mint(fenced)
            forget_waiter(owner)
            take(owner, minted, mode, fenced, ttl, channel, info)
            -- Last: a message is not taken back if a write fails, as on a primary that has become a replica.
            call('PUBLISH', channel, owner .. ' ' .. minted .. ' ' .. asked)
        end
    end
    return false
end

-- How many are before this waiter. Those at the head who do not listen, such as a crowd that has just died, do not count.
local deaf

local function rank_of (owner)
    if not deaf then
        deaf = 0
        while true do
            local first = call('ZRANGE', QUEUE, deaf, deaf)[1]
            local _, _, _, channel = string.match(first and call('HGET', INFO, first) or '', ENTRY)
            if not first or channel and is_heard(channel) then
                break
            end
            deaf = deaf + 1
        end
    end
    return math.max(call('ZRANK', QUEUE, owner) - deaf, 0)
end

-- The answer to a waiter: { 'queued', rank_of(), 1 if a 1.1.2 process holds the lock, ms until the lock may be free by itself
-- (negative: never) }. Every waiter asks again then, so the lock of a holder that died needs nobody in particular to look after it.
local function place (owner)
    -- One to whom nothing can be published while the lock is free asks again and again, but not all the time.
    local left = state == 'free' and math.max(turns() - now, 20) or call('PTTL', MAIN)
    return { 'queued', rank_of(owner), state == 'foreign' and 1 or 0, left }
end
