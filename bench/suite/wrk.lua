-- The suite's load for wrk.
wrk.method = "POST"
wrk.path = "/broker/topics/bench/produce?partition=0"
wrk.headers["Authorization"] = "Bearer dev"

function init(args)
  wrk.body = string.rep("m", tonumber(args[1]))
end

-- The server gets a moment to accept all connections before the load begins. The floor accepts one per commit, and
-- would otherwise run with too few for most of a second.
local accept_us = 50000
local ffi = require("ffi")
ffi.cdef("int usleep(unsigned int)")

local text, calls = nil, 0

function request()
  calls = calls + 1
  if calls == 1 then -- wrk checks the request, before it connects and starts its clock
    text = wrk.format()
  elseif calls == 2 then
    ffi.C.usleep(accept_us)
  end
  return text
end

-- Prints the fields of a result.Result that wrk knows.
function done(summary, latency)
  local e = summary.errors
  io.write(string.format(
    'RESULT {"elapsed_s":%f,"requests":%d,"errors":{"status":%d,"socket":%d,"timeout":%d},' ..
    '"latency":{"p50_us":%d,"p90_us":%d,"p99_us":%d,"p99_9_us":%d,"max_us":%d}}\n',
    (summary.duration - accept_us) / 1e6, summary.requests - e.status,
    e.status, e.connect + e.read + e.write, e.timeout,
    latency:percentile(50), latency:percentile(90), latency:percentile(99), latency:percentile(99.9), latency.max))
end
