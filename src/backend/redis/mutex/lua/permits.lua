-- What a semaphore adds to shared holds: the rule of src/core/rules.rs. Put behind state.lua.

local is_semaphore = string.sub(MAIN, 1, 9) == '%permits%'

-- The holders' weights, once they are counted. No script removes a holder after that.
local weight_held

-- Whether the request with this <info> may join the shared holds. If so its weight is counted, and the caller must grant it.
local function reserve (info)
    if not is_semaphore then
        return true
    end
    local fields = '{"mode":"shared","weight":(%d+),"permits":(%d+)'
    if not weight_held then
        weight_held = 0
        for _, owner in ipairs(call('ZRANGE', READERS, 0, -1)) do
            -- An unreadable holder has all permits.
            weight_held = weight_held + (string.match(call('HGET', INFO, owner) or '', fields) or 1000)
        end
    end
    local weight, limit = string.match(info, fields)
    if not weight or weight_held + weight > tonumber(limit) then
        return false
    end
    weight_held = weight_held + weight
    return true
end
