-- Tells who holds the lock and who waits. Changes nothing.
--
-- KEYS     as in words.lua
-- ARGV[1]  if only one holder is wanted, and no waiter: the text by which an entry says that its grant is withheld
-- returns  { value of the main key or nil, { INFO entry of each reader }, { INFO entry of each waiter, in order } }

-- The entry of the first reader that is neither expired nor withheld. The pages grow, because the server walks over the skipped members for each.
local function first_holder (withheld)
    local skipped = 0
    repeat
        local owners = call('ZRANGEBYSCORE', READERS, '(' .. text(now), '+inf', 'LIMIT', text(skipped), text(skipped + 1))
        for _, owner in ipairs(owners) do
            local entry = call('HGET', INFO, owner) or ''
            if not string.find(entry, withheld, 1, true) then
                return entry
            end
        end
        skipped = skipped + #owners
    until not owners[1]
end

if ARGV[1] then
    return { call('GET', MAIN), state == 'shared' and { (first_holder(ARGV[1])) } or {}, {} }
end

local held, pending = {}, {}
if state == 'shared' then
    for _, owner in ipairs(call('ZRANGEBYSCORE', READERS, '(' .. text(now), '+inf')) do
        held[#held + 1] = call('HGET', INFO, owner) or ''
    end
end
for _, owner in ipairs(call('ZRANGE', QUEUE, 0, -1)) do
    if tonumber(call('ZSCORE', BEATS, owner) or '0') > now then
        pending[#pending + 1] = call('HGET', INFO, owner) or ''
    end
end
return { call('GET', MAIN), held, pending }
