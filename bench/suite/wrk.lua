-- The suite's load for wrk. Without request() and response(), wrk runs no Lua while it measures.
wrk.method = "POST"
wrk.path = "/broker/topics/bench/produce?partition=0"
wrk.headers["Authorization"] = "Bearer dev"
wrk.body = string.rep("m", 64)

-- Prints the fields of a result.Result that wrk knows.
function done(summary, latency)
  local e = summary.errors
  io.write(string.format(
    'RESULT {"elapsed_s":%f,"requests":%d,"errors":{"status":%d,"socket":%d,"timeout":%d},' ..
    '"latency":{"p50_us":%d,"p90_us":%d,"p99_us":%d,"p99_9_us":%d,"max_us":%d}}\n',
    summary.duration / 1e6, summary.requests - e.status, e.status, e.connect + e.read + e.write, e.timeout,
    latency:percentile(50), latency:percentile(90), latency:percentile(99), latency:percentile(99.9), latency.max))
end
