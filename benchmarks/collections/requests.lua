-- wrk sends requests for numbered keys: wrk -s requests.lua URL -- ORDER KEYS METHOD PATH [BODY]
-- ORDER is "random" or "ascending". The key's number replaces "{}" in PATH.
local is_random, keys, before, after
local sent = 0

function init(arguments)
  is_random, keys = arguments[1] == "random", tonumber(arguments[2])
  local body = arguments[5]
  local headers = body and { ["content-type"] = "application/json" } or {}
  before, after = wrk.format(arguments[3], arguments[4], headers, body):match("^(.-){}(.*)$")
  math.randomseed(os.time())
end

function request()
  sent = sent + 1
  return before .. (is_random and math.random(keys) - 1 or sent % keys) .. after
end

-- wrk prints this as its last line.
function done(summary)
  local errors = summary.errors
  print(string.format('{"responses": %d, "refused": %d, "unanswered": %d, "duration_us": %d}',
    summary.requests, errors.status, errors.connect + errors.read + errors.write, summary.duration))
end
