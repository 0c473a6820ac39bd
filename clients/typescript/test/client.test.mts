// Runs against the proxy of test/clients/faults_test.go, where the name of a topic or namespace chooses a fault.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { CasMismatchError, Client, type Handler, type Message, op, Reject, UncertainError } from "ayder";

const { AYDER_SERVER = "", ABSENT = "" } = process.env;
const options = { token: "dev", timeoutMs: 120_000, retryForMs: 120_000 };
const client = new Client(AYDER_SERVER, options);
const binary = (length: number) => new Uint8Array(length).map((_, i) => i);
const utf8 = (text: string) => new TextEncoder().encode(text);
const requests = (text: string) => client.request<number>("GET", `/requests?with=${encodeURIComponent(text)}`);

async function untilRequests(text: string, count: number): Promise<void> {
  while ((await requests(text)) < count) await sleep(20);
}

async function fill(topic: string, ...values: string[]): Promise<void> {
  for (const value of values) await client.produce(topic, value, { partition: 0 });
}

async function take<T>(items: AsyncIterable<T>, count: number): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) if (all.push(item) === count) break;
  return all;
}

async function texts(records: AsyncIterable<{ text: string }>, count: number): Promise<string[]> {
  return (await take(records, count)).map((r) => r.text);
}

test("routes are fetched only if allowed", async () => {
  const confined = new Client(AYDER_SERVER, { ...options, learnRoutes: false });
  for (const key of "abc") await confined.put("forwarded", key, "");
  assert.equal(await requests("/broker/routes"), 0);
  await client.put("forwarded", "d", "");
  await untilRequests("/broker/routes", 1);
});

test("messages come back as they were", async () => {
  const sent: Message[] = [
    { value: binary(500_000), key: binary(256).subarray(9), headers: { raw: binary(256), text: utf8("a") } },
    { value: utf8('\ufeffä\n\n\u2028\\":90071992547409931'), key: utf8("k"), headers: { own_b64: utf8("YQ==") } },
    { value: utf8(""), key: null, headers: {} },
    { value: null, key: utf8("gone"), headers: {} },
  ];
  const positions = await client.produceBatch("values", sent);
  for (const records of [client.follow("values"), client.consume("values", "a/b c")]) {
    for (const { partition, offset, value, key, headers } of await take(records, sent.length)) {
      const i = positions.findIndex((p) => p.partition === partition && p.offset === offset);
      assert.deepEqual({ value, key, headers }, sent[i]);
    }
  }
  assert.equal((await take(client.follow("values", { keyPrefix: "go" }), 1))[0]?.value, null);
});

test("numbers beyond 2^53 stay exact", async () => {
  const huge = 9_007_199_254_740_993n;
  assert.equal((await client.get("huge", "k"))?.cas, huge);
  assert.equal((await client.produce("huge", "x")).offset, huge);
  assert.equal((await take(client.consume("huge", "huge"), 2))[0]?.offset, huge + 1n);
  assert.equal(await requests(`"offset":${huge + 2n}`), 1);
  await client.request("POST", "/huge", { before_offset: huge, text: "7" });
  assert.equal(await requests(`{"before_offset":${huge},"text":"7"}`), 1);
});

test("a retried message is stored once", async () => {
  const hasty = new Client(AYDER_SERVER, { ...options, timeoutMs: 500 });
  for (const topic of ["lost", "limited", "silent", "redirected"]) {
    for (const offset of [0n, 1n]) assert.equal((await hasty.produce(topic, "x", { partition: 0 })).offset, offset);
  }
});

test("a message is not retried once its key may be forgotten", async (t) => {
  const later = Date.now() + 3_600_000;
  const sleepy = new Client(AYDER_SERVER, { ...options, onRetry: () => t.mock.method(Date, "now", () => later) });
  await assert.rejects(sleepy.produce("lost-long", "x"), UncertainError);
});

test("a request takes bytes in any form", async () => {
  for (const bytes of [binary(3).buffer, new DataView(binary(3).buffer)]) {
    await client.request("PUT", "/kv/bytes/k", bytes);
    assert.deepEqual((await client.get("bytes", "k"))?.value, binary(3));
  }
});

test("a slow leader is waited for", async () => {
  assert.ok(await new Client([ABSENT, AYDER_SERVER], options).put("slow", "k", "v", { cas: 0n }));
});

test("a write without a key is not repeated", async () => {
  await assert.rejects(client.put("lost-cas", "k", "v", { cas: 0n }), UncertainError);
  assert.equal(await requests("lost-cas"), 1);
  await client.request("POST", "/broker/topics", { name: "lost-rocket", mode: "rocket", partitions: 1 });
  await assert.rejects(client.produce("lost-rocket", "x"), UncertainError);
  assert.equal((await client.produce("lost-rocket", "y")).offset % 2n ** 32n, 1n);
});

test("a batch that may be stored is uncertain", async () => {
  for (const name of ["partly", "garbled"]) {
    await client.request("POST", "/broker/topics", { name, mode: "rocket" });
    await assert.rejects(client.produceBatch(name, [{ value: "a" }, { value: "b" }]), UncertainError);
  }
});

test("the key of another batch gives no positions", async () => {
  const message = { value: "a", key: "k" };
  for (const partition of [0, undefined]) {
    const same = { partition, idempotencyKey: String(partition) };
    await client.produceBatch("reused", [message], same);
    await assert.rejects(client.produceBatch("reused", [message, message], same), /another batch/);
  }
});

test("calls with short deadlines leave a frozen leader", async () => {
  let leader = `${AYDER_SERVER}/a`;
  const fetch = async (url: unknown) => (`${url}`.startsWith(leader) ? new Response() : new Promise<never>(() => {}));
  const hasty = new Client([leader, `${AYDER_SERVER}/b`], { fetch });
  await hasty.delete("n", "k");
  leader = `${AYDER_SERVER}/b`;
  const call = () => hasty.delete("n", "k", { signal: AbortSignal.timeout(20) });
  await call().catch(call).catch(call).catch(call);
});

test("a stopping worker gives back a job on its way", async () => {
  const stop = new AbortController();
  let last = "";
  const fetch = async (url: unknown) => {
    last = String(url);
    stop.abort();
    return Response.json({ messages: [{ offset: 0, receipt: "r" }] });
  };
  await new Client(AYDER_SERVER, { fetch }).work("t", "g", () => {}, { signal: stop.signal });
  assert.match(last, /release/);
});

test("a lost last commit is logged", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  await fill("last", "a", "b");
  const records = client.consume("last", "last", { sessionMs: 300_000 });
  await records.next();
  await client.request("DELETE", "/broker/topics/last");
  await take(records, 1);
  assert.equal(warn.mock.callCount(), 1);
});

test("keys", async () => {
  const key = "a b+?%/../ä/meta";
  assert.equal(await client.get("keys", key), undefined);
  const cas = await client.put("keys", key, binary(256), { cas: 0n });
  await assert.rejects(client.put("keys", key, "x", { cas: 0n }), CasMismatchError);
  await assert.rejects(client.delete("keys", key, { cas: cas + 1n }), CasMismatchError);
  assert.deepEqual((await client.get("keys", key))?.value, binary(256));
  const changes = client.watch("keys", { prefix: "a b+" });
  for (const kind of ["reset", "put", "synced"]) assert.equal((await changes.next()).value?.kind, kind);
  await client.delete("keys", key, { cas });
  assert.deepEqual(await take(changes, 1), [{ kind: "delete", key, cas: cas + 1n }]);
});

test("atomic", async () => {
  const ops = [
    op.produce("whole", binary(256), { partition: 1, expectedOffset: 0n, headers: { h: "1" } }),
    op.put("whole", "k", "v", { cas: 0n, ttlMs: 900_000 }),
  ];
  assert.deepEqual((await client.atomic(ops)).results, [{ partition: 1, offset: 0n }, { cas: 1n }]);
  const refused = client.atomic([op.check("whole", "absent", 0n), ...ops.slice(1)]);
  await assert.rejects(refused, (error) => error instanceof CasMismatchError && error.details.index === 1);
  const stop = new AbortController();
  let duplicate = false;
  const handle: Handler = async (job) => {
    const last = [op.ack(job), op.commit("c", job), op.delete("whole", "k", { cas: 1n })];
    ({ duplicate } = await client.atomic(last, { idempotencyKey: "lost-typescript" }).finally(() => stop.abort()));
  };
  await client.work("whole", "g", handle, { signal: stop.signal });
  assert.ok(duplicate);
  assert.equal(await client.get("whole", "k"), undefined);
});

test("streams resume after a torn event", async () => {
  const values = [..."abc"].map((letter) => letter.repeat(600));
  await fill("torn", ...values);
  assert.deepEqual(await texts(client.follow("torn"), 3), values);
  const [first, second] = await take(client.follow("torn"), 2);
  assert.deepEqual(await texts(client.follow("torn", { cursor: second?.cursor }), 1), values.slice(2));
  await client.request("POST", "/broker/delete-before", { topic: "torn", partition: 0, before_offset: 2 });
  await assert.rejects(client.follow("torn", { cursor: first?.cursor }).next(), { status: 410, code: "cursor_gone" });

  for (const key of "ab") await client.put("torn", key, key.repeat(450));
  const kinds = (await take(client.watch("torn"), 6)).map((change) => change.kind);
  assert.deepEqual(kinds, ["reset", "put", "reset", "put", "put", "synced"]);
});

test("an overtaken stream asks again", async () => {
  await fill("overtaken", "a");
  assert.deepEqual(await texts(client.follow("overtaken"), 1), ["a"]);
});

test("a break leaves its message uncommitted, and an abort does not", async () => {
  await fill("half", "a", "b", "c");
  assert.deepEqual(await texts(client.consume("half", "half", { sessionMs: 300_000 }), 2), ["a", "b"]);
  const stop = new AbortController();
  for await (const record of client.consume("half", "half", { sessionMs: 300_000, signal: stop.signal })) {
    assert.equal(record.text, "b");
    stop.abort();
  }
  assert.deepEqual(await texts(client.consume("half", "half"), 1), ["c"]);
});

test("a busy member sends heartbeats and rejoins", async () => {
  await fill("busy", "a", "b");
  const records = client.consume("busy", "busy", { sessionMs: 3000 });
  await records.next();
  const { members } = await client.request<{ members: { member: string }[] }>("GET", "/broker/groups/busy");
  for (const { member } of members) await client.request("POST", "/broker/groups/busy/leave", { member });
  await untilRequests("busy/heartbeat", (await requests("busy/heartbeat")) + 2);
  assert.deepEqual(await texts(records, 1), ["a"]);
});

test("heartbeats go on during a commit", async () => {
  await fill("held", "a");
  for await (const { text } of client.consume("held", "held", { sessionMs: 3000 })) {
    if (text === "b") break;
    await fill("held", "b");
  }
  assert.ok(await requests("held/heartbeat"));
});

test("a member outlasts one of its topics", async () => {
  await fill("dropped", "a");
  const records = client.consume(["dropped", "kept"], "both");
  await records.next();
  await client.request("DELETE", "/broker/topics/dropped");
  await fill("kept", "b");
  assert.deepEqual(await texts(records, 1), ["b"]);
});

test("jobs are retried, rejected and given back", async () => {
  await fill("jobs", "a");
  await client.request("PUT", "/broker/queues/jobs/g", { backoff_ms: 1 });
  const attempts: number[] = [];
  for (const last of [new Error("stopped"), new Reject("no use")]) {
    const stop = new AbortController();
    const handler: Handler = (job) => {
      if (attempts.push(job.attempt) === 1) throw new Error("half a character: \ud83d");
      stop.abort();
      throw last;
    };
    await client.work("jobs", "g", handler, { leaseMs: 600_000, signal: stop.signal, onError: () => {} });
  }
  assert.deepEqual(attempts, [1, 2, 2]);
  const [letter] = await take(client.consume("jobs.g.dead", "dead"), 1);
  assert.deepEqual(letter?.headers["ayder-dead-reason"], utf8("rejected: no use"));
});

test("a lease is renewed until the job is cancelled", async () => {
  await fill("long", "a");
  const stop = new AbortController();
  const handler: Handler = async (_, signal) => {
    await untilRequests("long/g/extend", 2);
    await Promise.all([once(signal, "abort"), client.request("POST", "/broker/queues/long/g/purge")]);
    stop.abort(signal.reason);
  };
  await client.work("long", "g", handler, { leaseMs: 300, signal: stop.signal });
  assert.equal(stop.signal.reason.code, "stale_receipt");
});

test("a signal ends a call that waits or retries", async () => {
  for (const each of [client, new Client(ABSENT, options)]) {
    await assert.rejects(each.produce("silent-2", "x", { signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
  }
});

test("mistakes are named", async () => {
  assert.throws(() => new Client([]), /at least one server/);
  await assert.rejects(client.request("GET", "/health", {}), /a GET has no body/);
  await assert.rejects(client.get("keys", ".."), /must not be/);
  await assert.rejects(client.produce("t", {} as string), /string or a Uint8Array/);
  await assert.rejects(client.work("t", "no name", console.log), { status: 400 });
  await assert.rejects(client.follow("none").next(), { code: "unknown_topic" });
});
