-- wrk sends increments to counters: wrk -s increment.lua URL -- COUNTERS
local counters

function init(arguments)
  counters = tonumber(arguments[1])
end

function request()
  local path = "/entities/counter/k" .. math.random(counters) .. "/increment"
  return wrk.format("POST", path, { ["content-type"] = "application/json" }, '{"by":1}')
end
