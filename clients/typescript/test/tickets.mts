// Follows the topic t with tickets, in the way that its argument names. tickets_test.go plays the faults.
import assert from "node:assert/strict";
import { Client, type FollowOptions, type Reset } from "ayder";

const patience = { timeoutMs: 120_000, retryForMs: 120_000 };
const backend = new Client(process.env.AYDER_SERVER ?? "", { token: "dev", ...patience });
// Without time for retries, any failure that is not outlasted ends the loop at once.
const page = new Client(process.env.PUBLIC_SERVER ?? "", { ...patience, retryForMs: 0 });
const onReset = (reset: Reset) => console.log(`got ${reset.reason} ${reset.from} ${reset.to}`);

async function sign(query: string): Promise<string> {
  const terms = { url: `/broker/consume/t/page?${query}`, ttl_ms: 3_600_000, end_streams: true };
  return (await backend.request<{ url: string }>("POST", "/broker/tickets", terms, { idempotent: true })).url;
}

async function show(options: FollowOptions): Promise<void> {
  for await (const record of page.follow("t", options)) console.log("got", record.text);
}

const mode = process.argv[2];
if (mode === "latest") {
  await show({ getTicket: () => sign("offset=latest&key=ann"), onReset });
} else if (mode === "time") {
  const times = [100];
  await show({ getTicket: () => sign(`from_ts_ms=${times.pop() ?? 300}`) });
} else {
  const results = [() => Promise.reject(new Error("the backend is down")), () => "<h1>Bad Gateway</h1>", () => null];
  await show({ getTicket: () => (results.shift() ?? assert.fail)() });
  assert.equal(results.length, 0);

  const stop = new AbortController();
  await show({ getTicket: () => new Promise(() => stop.abort()), signal: stop.signal });

  const forged = (await sign("key=ann")).replace("ann", "bob");
  await assert.rejects(show({ getTicket: () => forged }), { status: 401 });
  await assert.rejects(show({ getTicket: () => forged, key: "ann" }), TypeError);

  const asked = new AbortController();
  const getToken = () => Promise.reject(asked.abort());
  const withToken = new Client(process.env.PUBLIC_SERVER ?? "", { ...patience, retryForMs: 0, getToken });
  const records = withToken.follow("t", { getTicket: () => forged, signal: asked.signal });
  await assert.rejects(records.next(), { status: 401 }, "a stream with tickets has asked for a token");
}
