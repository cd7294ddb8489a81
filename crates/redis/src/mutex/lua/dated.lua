-- The <info> of a request that is granted now: its last field, `since`, becomes the server's time. Call after read_clock().
local function dated (info)
    local start = string.match(info, '^(.*"since":)%d+}$')
    return start and start .. string.sub(micros, 1, -4) .. '}' or info
end
