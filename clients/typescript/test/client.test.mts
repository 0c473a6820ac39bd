// Runs against the proxy of test/clients/faults_test.go, where the name of a topic or namespace chooses a fault.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import {
  CasMismatchError,
  type Change,
  Client,
  type ClientOptions,
  type Entry,
  type Handler,
  type Job,
  type Message,
  makeEntry,
  makeRecord,
  op,
  Reject,
  type StoredRecord,
  UnavailableError,
  UncertainError,
} from "ayder";
import "./formats.test.mjs";
import "./pipelining.test.mjs";
import "./produce.test.mjs";
import "./tokens.test.mjs";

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

const textsOf = (batch: StoredRecord[]) => batch.map((r) => r.text).join("");
/** No slow machine ends such a session. */
const lasting = { sessionMs: 300_000 };
const toEnd = { ...lasting, untilEnd: true };

/** Returns what a new member of the topic's own group is given. */
async function rest(topic: string): Promise<string> {
  return (await texts(client.consume(topic, topic, toEnd), Infinity)).join("");
}

/** Adds a member to the topic's own group. */
function joinAs(member: string, topic: string): Promise<unknown> {
  return client.request("POST", `/broker/groups/${topic}/join`, { member, topics: [topic], session_ms: 300_000 });
}

/** Makes a client that keeps its warnings, and whose requests `answer` may change or answer itself. */
function watched(
  answer: (url: URL, send: () => Promise<Response>, init?: RequestInit) => Promise<Response> = (_, send) => send(),
  more: ClientOptions = {},
) {
  const warnings: string[] = [];
  const own = new Client(AYDER_SERVER, {
    ...options,
    ...more,
    onWarning: (message) => warnings.push(message),
    fetch: (url, init) => answer(new URL(String(url)), () => fetch(url, init), init),
  });
  return { own, warnings };
}

/** Returns a function that lets time pass without a turn of the event loop, as computing does. */
function clockOf(t: TestContext): (ms: number) => void {
  const now = performance.now.bind(performance);
  let aheadMs = 0;
  t.mock.method(performance, "now", () => now() + aheadMs);
  return (ms) => {
    aheadMs += ms;
  };
}

const refuse = async (status: number, error: string) => Response.json({ error }, { status });
const isOldServer = (code?: string) => (error: Error) =>
  /needs a server of version 0.8.0 or newer/.test(error.message) && Object(error.cause).code === code;

async function lagOf(group: string): Promise<number> {
  return (await client.request<{ lag: number }>("GET", `/broker/groups/${group}`)).lag;
}

/** Fills a partition with more than a first page holds, and returns the values. */
async function fillPages(topic: string, partition = 0): Promise<string[]> {
  const values = Array.from({ length: 100 }, (_, i) => `${partition}/${i}`.padEnd(1000));
  await client.produceBatch(
    topic,
    values.map((value) => ({ value })),
    { partition },
  );
  return values;
}

test("routes are fetched only if allowed", async () => {
  const confined = new Client(AYDER_SERVER, { ...options, learnRoutes: false });
  for (const key of "abc") await confined.put("forwarded", key, "");
  assert.equal(await requests("/broker/routes"), 0);
  await client.put("forwarded", "d", "");
  await untilRequests("/broker/routes", 1);
});

test("a listed URL that has missed its check gets no calls", async () => {
  const [own, stranger] = [`${AYDER_SERVER}/own`, `${AYDER_SERVER}/stranger`];
  const routes = [{ prefix: "", cluster: "a" }];
  let last = "";
  const fetch = async (url: unknown) => {
    if (url === `${stranger}/broker/routes`) throw new DOMException("late", "TimeoutError");
    if (url === `${own}/leader`) return refuse(503, "no_leader");
    if (`${url}`.includes("/kv/")) last = `${url}`;
    const listing = { cluster: "a", routes, clusters: [{ name: "a", urls: [own, stranger] }] };
    return Response.json(listing, { headers: { "Ayder-Cluster": "a" } });
  };
  const routed = new Client(AYDER_SERVER, { fetch });
  do await sleep(1).then(() => routed.delete("n", "k"));
  while (last === `${AYDER_SERVER}/kv/n/k`);
  assert.equal(last, `${own}/kv/n/k`);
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
  assert.equal((await take(client.consume("huge", "huge", { commitEachPage: true }), 2))[0]?.offset, huge + 1n);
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
    return Response.json({ messages: [{ offset: 0, id: "j", receipt: "r" }] });
  };
  await new Client(AYDER_SERVER, { fetch }).work("t", "g", () => {}, { signal: stop.signal });
  assert.match(last, /release/);
});

test("a lost last commit is logged", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  await fill("last", "a", "b");
  const records = client.consume("last", "last", { commitEachPage: true, ...lasting });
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

test("an increment adds one or another exact integer", async () => {
  assert.deepEqual([await client.increment("lost-count", "k"), await client.increment("lost-count", "k", 2)], [1n, 3n]);
  for (const wrong of [1.5, 2 ** 53, Number.NaN]) {
    await assert.rejects(client.increment("lost-count", "k", wrong), /must be a whole number/);
  }
  await assert.rejects(client.increment("lost-count", "k", { ttlMs: 1 } as never), /must be a number or a bigint/);
  await assert.rejects(client.increment("lost-count", "k", 2n ** 63n), /400 .*increment/);
  assert.equal(await client.increment("lost-count", "k", 2 ** 53 - 2), 2n ** 53n + 1n);
});

test("a cas of another history mismatches", async () => {
  const lost = { cas: await client.put("history", "k", "v"), history: "1.1.0.otherother" };
  await assert.rejects(client.put("history", "k", "x", lost), CasMismatchError);
  await assert.rejects(client.delete("history", "k", lost), CasMismatchError);
  const check = op.check("history", "k", lost.cas, lost);
  for (const one of [op.put("history", "k", "x", lost), op.delete("history", "k", lost), check]) {
    await assert.rejects(client.atomic([one]), CasMismatchError);
  }
  const entry = await client.get("history", "k");
  assert.ok(entry?.history);
  await client.delete("history", "k", { cas: entry.cas, history: entry.history });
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
  for await (const { text } of client.consume("held", "held", { sessionMs: 3000, commitEachPage: true })) {
    if (text === "b") break;
    await fill("held", "b");
  }
  assert.ok(await requests("held/heartbeat"));
});

test("a batch whose loop fails comes again whole", async () => {
  await fill("sink", ..."abcde");
  assert.deepEqual((await take(client.batches("sink", "sink", { size: 2, ...lasting }), 2)).map(textsOf), ["ab", "cd"]);
  const again = await take(client.batches("sink", "sink", { size: 2, waitMs: Infinity, ...toEnd }), Infinity);
  assert.deepEqual(again.map(textsOf), ["cd", "e"]);
  assert.equal(await rest("sink"), "");
});

test("a later loop begins with what is unfinished, unless the consumer is closed", async () => {
  await fill("twice", ..."abcde");
  const records = client.consume("twice", "twice", toEnd);
  assert.deepEqual(await texts(records, 2), ["a", "b"]);
  assert.deepEqual(await texts(records, 2), ["b", "c"]);
  for (const text of "cd") assert.equal((await records.next()).value?.text, text);
  await records.return();
  assert.deepEqual([await texts(records, 1), (await records.next()).done], [[], true]);
  assert.equal(await rest("twice"), "de");
});

test("loops that share a consumer are warned, unless they say what is done", async () => {
  await fill("sharing", ..."ab");
  for (const autoDone of [true, false]) {
    const { own, warnings } = watched();
    const records = own.consume("sharing", `sharing-${autoDone}`, { autoDone, ...toEnd });
    const loop = async () => {
      for await (const record of records) if (!autoDone) records.done(record);
    };
    await Promise.all([loop(), loop()]);
    assert.match(warnings.join(), autoDone ? /loops share a consumer/ : /^$/);
    assert.equal(await lagOf(`sharing-${autoDone}`), 0);
  }
});

test("next() does not join again after the loop's own error", async () => {
  await fill("failed", ..."ab");
  const records = client.consume("failed", "failed", { autoDone: false, ...lasting });
  await records.next();
  records.fail(new Error("no luck"));
  await assert.rejects(records.next(), /no luck/);
  const { done } = await records.next();
  assert.deepEqual([await texts(records, 1), done], [["a"], true]);
});

test("a loop that is leaving hears what is done, although the next has begun", async () => {
  await fill("overlap", ..."ab");
  const { own, warnings } = watched();
  const records = own.consume("overlap", "overlap", { autoDone: false, ...lasting });
  const loop = records[Symbol.asyncIterator]();
  const [first] = [await loop.next(), await loop.next()];
  const leaving = loop.return();
  const later = texts(records, 1);
  records.done(first.value as StoredRecord);
  await leaving;
  assert.deepEqual([await later, warnings], [["b"], []]);
});

test("a pipeline that reads ahead commits only what is written", async () => {
  await fill("piped", ..."abcdef");
  const batches = client.batches("piped", "piped", { size: 1, autoDone: false, handOverMs: Infinity, ...toEnd });
  const write = (batch: StoredRecord[], _: unknown, written: (error?: Error) => void) =>
    setTimeout(() => {
      const error = textsOf(batch) === "c" ? new Error("the disk is full") : undefined;
      if (error) batches.fail(error);
      else batches.done(batch);
      written(error);
    }, 5);
  await assert.rejects(pipeline(batches, new Writable({ objectMode: true, write })), /the disk is full/);
  assert.equal(await rest("piped"), "cdef");
});

test("only the finished prefix is committed, and a record is known by its history", async () => {
  await fill("prefix", ..."abcd");
  const { own, warnings } = watched();
  const records = own.consume("prefix", "prefix", { autoDone: false, handOverMs: 0, ...lasting });
  const [a, b, c] = (await take(records, 3)) as [StoredRecord, StoredRecord, StoredRecord];
  assert.match(warnings.join(), /prefix.0 is not done after 0 ms/);
  records.done([c, { ...b, history: "other" }, structuredClone(a)]);
  await records.commit();
  assert.equal(await lagOf("prefix"), 3);
  records.done(b);
  await records.commit();
  assert.equal(await lagOf("prefix"), 1);
  records.fail(new Error("late"));
  assert.match(warnings.join(), /a record has failed/);
  assert.throws(() => records.done("a" as never), /must be a record/);
  assert.throws(() => own.consume("t", "g").done(a), /needs autoDone/);
  assert.throws(() => own.consume("t", "g", { autoDone: false, commitEachPage: true }), /maxUnfinished and not/);
});

test("a hand-over waits for unfinished records", async () => {
  await client.createTopic("awaited", { partitions: 2 });
  for (const partition of [0, 1]) await client.produce("awaited", "a", { partition });
  let polls = 0;
  const { own, warnings } = watched((url, send) => send().finally(() => (polls += Number(/poll/.test(url.pathname)))));
  const settings = { member: "ann", autoDone: false, handOverMs: Infinity, ...lasting };
  const records = own.consume("awaited", "awaited", settings);
  const held = [(await records.next()).value, (await records.next()).value] as StoredRecord[];
  const waiting = records.next();
  await joinAs("bob", "awaited");
  while (polls < 3) await sleep(20);
  await sleep(50);
  const beat = () => client.request<{ assigned: [] }>("POST", "/broker/groups/awaited/heartbeat", { member: "bob" });
  assert.deepEqual((await beat()).assigned, []);
  records.done(held);
  while ((await beat()).assigned.length === 0) await sleep(20);
  assert.deepEqual([await lagOf("awaited"), warnings], [0, []]);
  await Promise.all([records.return(), waiting]);
});

/** Returns a binary page without messages. */
function emptyPage(token: string): Buffer<ArrayBuffer> {
  return Buffer.concat([Buffer.alloc(8), utf8(JSON.stringify({ generation: 1, partitions: [], page: token }))]);
}

/** Returns the pages of a stream that were sent at these times, which are also their tokens. */
function streamOf(...times: number[]): Buffer<ArrayBuffer> {
  const frames = times.flatMap((ms) => {
    const [head, page] = [Buffer.alloc(8), emptyPage(`${ms}`)];
    head.writeUInt32LE(page.length);
    head.writeUInt32LE(ms, 4);
    return [head, page];
  });
  return Buffer.concat(frames);
}

/** Runs a member for so many polls, and returns their parameters. `stream` answers those that ask for one. */
async function pollsOf(count: number, stream: (ms: number) => BodyInit | Response, onPoll = () => {}) {
  const polls: URLSearchParams[] = [];
  const { own } = watched(async ({ pathname, searchParams }) => {
    if (!pathname.endsWith("/poll")) return Response.json({ generation: 1 });
    if (polls.push(searchParams) === count) return refuse(403, "forbidden");
    const ms = Number(searchParams.get("stream_ms"));
    if (!ms) onPoll();
    const body = ms ? stream(ms) : emptyPage("polled");
    const headers = { "Content-Type": `application/vnd.ayder.page${ms ? "s" : ""}` };
    return body instanceof Response ? body : new Response(body, { headers });
  });
  await assert.rejects(own.consume("t", "g", lasting).next(), { code: "forbidden" });
  return (name: string) => polls.map((poll) => poll.get(name) ?? "-").join(" ");
}

test("streams grow while they arrive in time", async () => {
  assert.equal((await pollsOf(6, (ms) => streamOf(ms)))("stream_ms"), "- 100 400 1600 3000 3000");
});

test("a broken stream goes on after its last whole page, however it is cut", async () => {
  const start = (stream: ReadableStreamDefaultController) => {
    for (const byte of streamOf(0, 1, 2).subarray(0, -3)) stream.enqueue(Uint8Array.of(byte));
    stream.close();
  };
  assert.equal((await pollsOf(3, () => new ReadableStream({ start })))("after"), "start polled 1");
});

test("a stream that is held back once costs a second of polls, and one that always is costs ever more", async (t) => {
  let now = performance.now();
  t.mock.method(performance, "now", () => now);
  const poll = () => {
    now += 1100;
  };
  let streams = 0;
  const once = await pollsOf(6, (ms) => (++streams === 1 ? streamOf(0, ms) : streamOf(ms)), poll);
  assert.equal(once("stream_ms"), "- 100 - 100 400 1600");
  assert.equal((await pollsOf(14, (ms) => streamOf(0, ms), poll))("stream_ms"), "- 100 - 100 - - - - 100 - - - - -");
});

test("a member that keeps up gets messages without a request for each", async () => {
  await fill("streamed", "first");
  let polls = 0;
  const { own } = watched((url, send) => {
    if (url.pathname.endsWith("/poll")) polls++;
    return send();
  });
  let got = 0;
  for await (const _ of own.consume("streamed", "streamed", lasting)) {
    if (++got > 2 * polls) break;
    assert.ok(got < 1000);
    await fill("streamed", "next");
  }
});

test("a batch spans pages without a commit, until it is full or due", async () => {
  await fill("spans", "a");
  const later = [..."bc"];
  const { own } = watched(async (url, send) => {
    const response = await send();
    if (url.pathname.endsWith("/poll") && later.length > 0) await fill("spans", ...later.splice(0, 1));
    return response;
  });
  const batches = own.batches("spans", "spans", { size: 3, waitMs: 600_000, ...lasting });
  assert.equal(textsOf((await batches.next()).value ?? []), "abc");
  assert.equal(await requests("spans/commit"), 0);
  await fill("spans", "d");
  await batches.return();
  assert.deepEqual((await take(client.batches("spans", "spans", { waitMs: 20 }), 1)).map(textsOf), ["abcd"]);
});

test("a commit and a break stop after a message", async () => {
  await fill("stops", ..."abc");
  const consumer = client.consume("stops", "stops", lasting);
  for await (const _ of consumer) {
    await consumer.commit();
    break;
  }
  assert.equal(await rest("stops"), "bc");
});

test("without automatic commits it reads on, and commits when told", async () => {
  await fill("manual", "a");
  const manual = { autoCommit: false, ...lasting };
  const first = client.consume("manual", "manual", manual);
  await first.next();
  await fill("manual", "b");
  assert.deepEqual(await texts(first, 1), ["b"]);
  const second = client.consume("manual", "manual", { ...manual, untilEnd: true });
  assert.deepEqual(await texts(second, Infinity), ["a", "b"]);
  await second.commit();
  assert.equal(await rest("manual"), "");
});

test("a refused commit is thrown or logged, and its messages come again", async () => {
  for (const topic of ["thrown", "logged"]) {
    await fill(topic, "a");
    const { own, warnings } = watched();
    const consumer = own.consume(topic, topic, { member: "ann", ...lasting });
    await consumer.next();
    await client.request("POST", `/broker/groups/${topic}/leave`, { member: "ann" });
    if (topic === "thrown") await assert.rejects(consumer.commit(), { code: "unknown_member" });
    assert.deepEqual(await texts(consumer, 1), ["a"]);
    assert.match(warnings.join(), /\/0 from offset 0 will come again/);
  }
});

test("a refused commit is not repeated after the loop, where it would skip a new topic's messages", async () => {
  await fill("replaced", "a");
  const consumer = client.consume("replaced", "replaced", { autoCommit: false, ...lasting });
  await consumer.next();
  await client.request("DELETE", "/broker/topics/replaced");
  await fill("replaced", "b");
  await assert.rejects(consumer.commit(), { code: "fenced" });
  await consumer.return();
  await assert.rejects(consumer.commit(), { code: "fenced" });
  assert.equal(await rest("replaced"), "b");
});

test("partitions are handed over after the open batch, or with a warning", async () => {
  for (const autoCommit of [true, false]) {
    const topic = `shared-${autoCommit}`;
    await client.createTopic(topic, { partitions: 2 });
    for (const partition of [0, 1]) await client.produce(topic, "a", { partition });
    let second: Promise<unknown> | undefined;
    let polls = 0;
    const { own, warnings } = watched(async (url, send) => {
      if (url.pathname.endsWith("/poll") && ++polls > 1) {
        second ??= joinAs("bob", topic);
        await second;
      }
      return send();
    });
    const batches = own.batches(topic, topic, { size: 3, waitMs: Infinity, autoCommit, ...lasting });
    assert.equal(textsOf((await batches.next()).value ?? []), "aa");
    for (const partition of [0, 1])
      await client.produceBatch(topic, [{ value: "b" }, { value: "b" }, { value: "b" }], { partition });
    assert.equal(textsOf((await batches.next()).value ?? []), "bbb");
    assert.equal(warnings.length, autoCommit ? 0 : 1);
    if (!autoCommit) await assert.rejects(batches.commit(), { code: "fenced" });
    await batches.commit();
    await batches.return();
    const { lag } = await client.request<{ lag: number }>("GET", `/broker/groups/${topic}`);
    assert.equal(lag, autoCommit ? 3 : 4);
  }
});

test("only a new group starts at the end or at a time", async () => {
  const lines = [1000, 2000].map((ms) => JSON.stringify({ value: `${ms}`, ts_ms: ms })).join("\n");
  await client.request("POST", "/broker/topics/starts/produce-ndjson?envelope=1&partition=0", lines);
  const read = (group: string, start: "latest" | Date) =>
    texts(client.consume("starts", group, { start, ...toEnd }), Infinity);
  assert.deepEqual(await read("timed", new Date(1500)), ["2000"]);
  assert.deepEqual(await read("new", "latest"), []);
  await fill("starts", "a");
  assert.deepEqual(await read("new", "latest"), ["a"]);
});

test("a start does not skip the failed first message of a topic that has appeared later", async () => {
  const first = take(client.consume("appears", "appears", { start: "latest", ...lasting }), 1);
  await untilRequests("appears/poll", 1);
  await fill("appears", "a");
  await first;
  assert.deepEqual(await texts(client.consume("appears", "appears", { start: "latest", ...toEnd }), Infinity), ["a"]);
});

test("a start does not skip the failed first message of a topic that was made anew", async () => {
  await fill("anew", "a");
  const consumer = client.consume("anew", "anew", { start: new Date(0), ...lasting });
  await consumer.next();
  await consumer.commit();
  await client.request("DELETE", "/broker/topics/anew");
  await fill("anew", "b");
  assert.deepEqual(await texts(consumer, 1), ["b"]);
  assert.deepEqual(await texts(client.consume("anew", "anew", { start: "latest", ...toEnd }), Infinity), ["b"]);
});

test("a run to the end waits for a dead member's partitions, and for no later message", async () => {
  await fill("ending", "a");
  await joinAs("dead", "ending");
  let polls = 0;
  const { own } = watched(async (url, send) => {
    if (!url.pathname.endsWith("/poll")) return send();
    if (++polls === 2) await client.request("POST", "/broker/groups/ending/leave", { member: "dead" });
    await fill("ending", "z");
    return send();
  });
  assert.equal((await texts(own.consume("ending", "ending", toEnd), Infinity))[0], "a");
  assert.equal(await rest("no-such-topic"), "");
});

test("members that commit after their loops do not wait for each other", async () => {
  await client.createTopic("pair", { partitions: 2 });
  for (const partition of [0, 1]) await client.produce("pair", `${partition}`, { partition });
  await joinAs("ann", "pair");
  await joinAs("bob", "pair");
  const manual = { autoCommit: false, ...toEnd };
  const pair = ["ann", "bob"].map((member) => client.consume("pair", "pair", { member, ...manual }));
  const firsts = await Promise.all(pair.map((member) => member.next()));
  assert.deepEqual(firsts.map(({ value }) => value?.text).sort(), ["0", "1"]);
  assert.ok((await pair[0]?.next())?.done);
  await pair[0]?.commit();
  assert.ok((await pair[1]?.next())?.done);
  await pair[1]?.commit();
  assert.equal(await rest("pair"), "");
});

test("a run to the end survives its removal", async () => {
  await fill("removed", "a");
  await fill("removed-too", "b", "c");
  assert.equal(await rest("removed"), "a"); // So the group has a description even without members.
  let descriptions = 0;
  const { own } = watched(async (url, send) => {
    if (url.searchParams.has("whole_topics") && ++descriptions === 1) {
      await client.request("POST", "/broker/groups/removed/leave", { member: "ann" });
    }
    return send();
  });
  const batches = own.batches("removed-too", "removed", { size: 1, member: "ann", ...toEnd });
  assert.deepEqual((await take(batches, Infinity)).map(textsOf), ["b", "c"]);
});

test("a run to the end refuses a description that is cut short", async () => {
  const { own } = watched(async (url, send) =>
    url.searchParams.has("whole_topics") ? Response.json({ partitions: [], truncated: true }) : send(),
  );
  await assert.rejects(own.consume("vast", "vast", toEnd).next(), /too many partitions/);
});

test("deleted messages at the end of a partition are committed", async () => {
  // With manual commits, partition 1 is that of another member, which waits for this one in the same way.
  for (const autoCommit of [true, false]) {
    let [committed, polls] = [1, 0];
    const { own } = watched(async ({ pathname, searchParams }, _, init) => {
      if (pathname.endsWith("/commit")) committed = JSON.parse(`${init?.body}`).offsets[0].offset;
      if (pathname.endsWith("/poll") && ++polls > 2) return refuse(400, "waits_for_ever");
      const row = { topic: "t", partition: 0, next_offset: 3, committed_offset: committed, lag: 3 - committed };
      const others = searchParams.has("whole_topics") && !autoCommit ? [{ ...row, partition: 1 }] : [];
      return Response.json({ generation: 1, messages: [], partitions: [row, ...others] });
    });
    assert.deepEqual(await take(own.consume("t", "g", { autoCommit, ...toEnd }), Infinity), []);
    assert.equal(committed, 3);
  }
});

test("closing ends a consumer that waits, and leaves", async () => {
  const consumer = client.consume("quiet", "quiet", lasting);
  const next = consumer.next();
  await untilRequests("quiet/poll", 1);
  await consumer[Symbol.asyncDispose]();
  assert.ok((await next).done);
  assert.equal(await requests("quiet/leave"), 1);
});

test("a consumer that computes commits and keeps its session between messages", async (t) => {
  await fill("computes", ..."abcd");
  const pass = clockOf(t);
  let calls = "";
  const { own } = watched((url, send) => {
    calls += ` ${url.pathname.split("/")[4] ?? ""}`;
    return send();
  });
  for await (const { text } of own.consume("computes", "computes", toEnd)) {
    calls += ` ${text}`;
    pass(0.4 * lasting.sessionMs);
  }
  // No record is begun with half of the session gone.
  assert.match(calls.replaceAll(" poll", ""), / a commit b commit heartbeat c commit d commit leave$/);
});

test("what is handled is committed while a later record is, and nothing more", async () => {
  await fill("behind", ..."abc");
  const lingers: unknown[] = [];
  const { own } = watched((url, send) => {
    if (url.pathname.endsWith("/commit")) lingers.push(url.searchParams.get("linger_ms"));
    return send();
  });
  const records = own.consume("behind", "behind", lasting);
  for (const _ of "ab") await records.next();
  while ((await lagOf("behind")) > 2) await sleep(20);
  assert.equal(await lagOf("behind"), 2);
  await records.commit();
  await records.return();
  assert.deepEqual(lingers, ["100", null]);
});

test("a loop that awaits only records lets its commits and the next page through", async (t) => {
  const values = await fillPages("starved");
  const pass = clockOf(t);
  const calls: string[] = [];
  const { own } = watched((url, send) => {
    setImmediate(() => calls.push(url.pathname));
    return send();
  });
  for await (const { text } of own.consume("starved", "starved", lasting)) {
    if (text === values[2]) {
      assert.match(calls.join(), /poll.*poll.*commit/);
      break;
    }
    pass(100);
  }
});

test("a background commit that fails ends the poll that waits", async () => {
  for (const [status, code] of [
    [403, "forbidden"],
    [409, "fenced"],
  ] as const) {
    await fill(code, "a");
    let polls = 0;
    const { own, warnings } = watched((url, send) => {
      if (url.pathname.endsWith("/commit")) return refuse(status, code);
      return url.pathname.endsWith("/poll") && ++polls === 2 ? new Promise(() => {}) : send();
    });
    const reading = texts(own.consume(code, code, lasting), 2);
    if (code === "forbidden") await assert.rejects(reading, { code });
    else assert.deepEqual(await reading, ["a", "a"]);
    assert.match(warnings.join(), /come again/);
  }
});

test("an outage during a long record does not end the loop", async () => {
  const values = await fillPages("outage");
  for (const verb of ["poll", "commit"]) {
    let calls = 0;
    let fail: ((error: Error) => void) | undefined;
    const answer = (url: URL, send: () => Promise<Response>) => {
      if (!url.pathname.endsWith(`/${verb}`) || ++calls !== (verb === "poll" ? 2 : 1)) return send();
      return new Promise<Response>((_, reject) => (fail = reject));
    };
    const { own } = watched(answer, { retryForMs: 0 });
    const got: string[] = [];
    for await (const { text } of own.consume("outage", `outage-${verb}`, toEnd)) {
      if (got.push(text) !== 2) continue;
      while (!fail) await sleep(20);
      fail(new TypeError("fetch failed"));
      await sleep(20);
    }
    assert.deepEqual([got, await lagOf(`outage-${verb}`)], [values, 0]);
  }
});

test("a hand-over does not warn of what an atomic write has committed", async () => {
  await client.createTopic("booked", { partitions: 2 });
  for (const partition of [0, 1]) await client.produce("booked", "a", { partition });
  const { own, warnings } = watched();
  const records = own.consume("booked", "booked", { member: "ann", autoCommit: false, ...lasting });
  for (const _ of "ab") await client.atomic([op.commit("booked", (await records.next()).value as StoredRecord)]);
  await joinAs("bob", "booked");
  const waiting = records.next();
  const beat = () => client.request<{ assigned: [] }>("POST", "/broker/groups/booked/heartbeat", { member: "bob" });
  while ((await beat()).assigned.length === 0) await sleep(20);
  await records.commit().finally(() => Promise.all([records.return(), waiting]));
  assert.deepEqual(warnings, []);
});

test("a background commit that is overtaken is no failure", async () => {
  await fill("passed", ..."abc");
  let fail: (() => void) | undefined;
  const { own, warnings } = watched(async (url, send) => {
    if (fail || !url.searchParams.has("linger_ms")) return send();
    await new Promise<void>((resolve) => (fail = resolve));
    return refuse(409, "fenced");
  });
  const records = own.consume("passed", "passed", lasting);
  for (const _ of "ab") await records.next();
  while (!fail) await sleep(10);
  await records.commit();
  fail();
  assert.equal(await lagOf("passed"), 1);
  assert.deepEqual([await texts(records, 1), warnings], [["c"], []]);
});

test("a batch, or a page with commitEachPage, is committed before the next is yielded", async () => {
  await fill("each", "a");
  const { own } = watched((url, send) => (url.searchParams.has("linger_ms") ? refuse(400, "lingers") : send()));
  const consumers = [
    own.consume("each", "each-0", { commitEachPage: true, ...lasting }),
    own.batches("each", "each-1", { size: 1, ...lasting }),
  ];
  for (const consumer of consumers) await consumer.next();
  await fill("each", "b");
  for (const [i, consumer] of consumers.entries()) {
    await consumer.next();
    assert.equal(await lagOf(`each-${i}`), 1);
    await consumer.return();
  }
});

test("the limit follows the program's pace and grows in steps, also with commitEachPage", async (t) => {
  await client.produceBatch("paced", Array(5000).fill({ value: "" }), { partition: 0 });
  let now = performance.now();
  t.mock.method(performance, "now", () => now);
  for (const commitEachPage of [false, true]) {
    const limits = new Set<number>();
    const { own } = watched((url, send) => {
      if (url.pathname.endsWith("/poll")) limits.add(Number(url.searchParams.get("limit")));
      return send();
    });
    for await (const { offset } of own.consume("paced", `paced-${commitEachPage}`, { commitEachPage, ...toEnd })) {
      if (offset === 0n) now += 2500;
    }
    assert.deepEqual([...limits].slice(0, 4), [1000, 1, 4, 16]);
    assert.equal(Math.max(...limits) > 1000, !commitEachPage);
  }
});

test("each message comes once, however polls go on and pages are cut", async () => {
  const values = [...(await fillPages("series", 0)), ...(await fillPages("series", 1))];
  for (const server of ["new", "forgetful"]) {
    let continued = 0;
    const { own, warnings } = watched(async (url, send) => {
      if (!url.pathname.endsWith("/poll")) return send();
      if ((url.searchParams.get("after") ?? "start") !== "start") continued++;
      if (server === "forgetful" && continued++ === 2) return refuse(409, "page_unknown");
      const response = await send();
      const page = new Uint8Array(await response.arrayBuffer());
      const start = (stream: ReadableStreamDefaultController) => {
        for (let at = 0, n = 1; at < page.length; at += n, n *= 3) stream.enqueue(page.subarray(at, at + n));
        stream.close();
      };
      return new Response(new ReadableStream({ start }), response);
    });
    const records = await take(own.consume("series", `series-${server}`, toEnd), Infinity);
    const got = records.sort((a, b) => a.partition - b.partition).map((r) => r.text);
    assert.deepEqual([got, warnings, continued > 0], [values, [], true]);
    assert.ok(records.every((r) => r.value?.buffer.byteLength === 1000));
    assert.equal(await lagOf(`series-${server}`), 0);
  }
});

test("a hand-over drops what was fetched ahead, and commits only what was handled", async (t) => {
  await client.createTopic("ahead", { partitions: 2 });
  for (const partition of [0, 1]) await fillPages("ahead", partition);
  const pass = clockOf(t);
  const records = client.consume("ahead", "ahead", { member: "ann", ...lasting });
  const got = [(await records.next()).value];
  await untilRequests("ahead/poll", 2);
  await joinAs("bob", "ahead");
  pass(lasting.sessionMs / 5);
  do got.push((await records.next()).value);
  while (got.at(-1)?.offset !== 99n);
  await records.commit();
  await records.return();
  const kept = got.filter((r) => r?.partition === got.at(-1)?.partition);
  assert.deepEqual(
    kept.map((r) => Number(r?.offset)),
    [...Array(100).keys()],
  );
  assert.ok(got.length <= 101);
  assert.equal(await lagOf("ahead"), 200 - got.length);
});

test("records that are asked for together come in order", async () => {
  await fill("together", ..."abcd");
  const records = client.consume("together", "together", lasting);
  await records.next();
  const results = await Promise.all([records.next(), records.next(), records.next()]);
  await records.return();
  assert.equal(results.map(({ value }) => value?.text).join(""), "bcd");
});

test("a next() that follows one that has lost a race warns once", async () => {
  await client.createTopic("raced");
  const { own, warnings } = watched();
  const records = own.consume("raced", "raced", lasting);
  for (const _ of "abc") await Promise.race([records.next(), sleep(1)]);
  await records.return();
  assert.equal(warnings.filter((text) => text.includes("idleTimeoutMs")).length, 1);
});

test("an idle timeout yields empty batches, and keeps the member", async () => {
  await client.createTopic("idling");
  const got: string[] = [];
  const how = { ...lasting, size: 2, waitMs: 600_000, idleTimeoutMs: 1 };
  for await (const batch of client.batches("idling", "idling", how)) {
    if (got.length === 0) await fill("idling", "a", "b");
    if (got.at(-1) !== textsOf(batch) && got.push(textsOf(batch)) === 3) break;
  }
  assert.deepEqual([got, await requests("idling/join"), await rest("idling")], [["", "ab", ""], 1, ""]);
  assert.throws(() => client.batches("t", "g", { idleTimeoutMs: 0 }), RangeError);
});

test("a member uses a fetch that the program has put in place of Node's", async (t) => {
  await fill("traced", "a");
  const traced = t.mock.method(globalThis, "fetch", fetch.bind(globalThis));
  assert.equal(await rest("traced"), "a");
  assert.ok(traced.mock.calls.some((call) => String(call.arguments[0]).includes("traced/poll")));
});

test("a member's requests beneath fetch keep caches from answering", async (t) => {
  await fill("fresh", "a");
  const dispatcher: { dispatch(to: object): void } = Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.2"));
  const dispatch = t.mock.method(dispatcher, "dispatch");
  assert.equal(await rest("fresh"), "a");
  const poll = dispatch.mock.calls.map((call) => JSON.stringify(call.arguments[0])).find((r) => /fresh.poll/.test(r));
  assert.match(poll ?? "", /"cache-control":"no-cache"/i);
});

test("a long text is decoded once, and a frozen record has one too", async (t) => {
  const text = "x".repeat(1000);
  await fill("once", text, text);
  const [record, frozen] = await take(client.consume("once", "once", lasting), 2);
  assert.deepEqual([record?.text, Object.freeze(frozen)?.text], [text, text]);
  const decode = t.mock.method(TextDecoder.prototype, "decode");
  assert.deepEqual([record?.text, decode.mock.callCount()], [text, 0]);
});

test("heartbeats go on while a page is on its way", async () => {
  await fill("creeps", "a");
  const { own } = watched(async (url, send) => {
    if (url.pathname.endsWith("/poll")) await untilRequests("creeps/heartbeat", 1);
    return send();
  });
  assert.deepEqual(await texts(own.consume("creeps", "creeps", { sessionMs: 1000 }), 1), ["a"]);
});

test("pages fit the line, and none is dropped for its age", async (t) => {
  await client.produceBatch("line", Array(300).fill({ value: "x".repeat(1000) }), { partition: 0 });
  const pass = clockOf(t);
  const bounds: number[] = [];
  const { own } = watched(async (url, send) => {
    if (!url.pathname.endsWith("/poll")) return send();
    bounds.push(Number(url.searchParams.get("max_bytes")));
    const response = await send();
    const page = new Uint8Array(await response.arrayBuffer());
    const pull = (stream: ReadableStreamDefaultController) => {
      if (bounds.length === 1) pass(2 * lasting.sessionMs);
      stream.enqueue(page);
      stream.close();
    };
    return new Response(new ReadableStream({ pull }, { highWaterMark: 0 }), response);
  });
  const records = await take(own.consume("line", "line", toEnd), Infinity);
  assert.deepEqual([records.length, records.at(-1)?.offset, ...bounds.slice(0, 2)], [300, 299n, 32 << 10, 8 << 10]);
});

test("a rate limit uses no time for retries", async () => {
  await fill("rationed", "a");
  const counts = new Map<string, number>();
  const { own } = watched(
    ({ pathname }, send) => {
      const count = counts.set(pathname, (counts.get(pathname) ?? 0) + 1).get(pathname);
      return count === 1 && /poll|commit|take|ack/.test(pathname) ? refuse(429, "rate_limited") : send();
    },
    { retryForMs: 0 },
  );
  assert.deepEqual(await texts(own.consume("rationed", "g", toEnd), Infinity), ["a"]);
  const stop = new AbortController();
  await own.work("rationed", "g", () => stop.abort(), { signal: stop.signal });
  assert.equal(counts.get("/broker/queues/rationed/g/ack"), 2);
  await assert.rejects(own.produce("polled", "x"), UnavailableError); // A lone call has its own time.
});

test("a worker goes on while any of its calls succeeds", async (t) => {
  const pass = clockOf(t);
  let [extended, acks] = [() => {}, 0];
  const { own, warnings } = watched(async ({ pathname, searchParams }) => {
    const waits = searchParams.has("ack");
    if (pathname.endsWith("/take") && !waits && acks === 0) {
      return Response.json({ messages: [{ offset: 0, id: "j", receipt: "r" }] });
    }
    if (pathname.endsWith("/extend")) {
      setImmediate(extended);
      return new Response();
    }
    pass(2 * options.retryForMs);
    if (waits) await new Promise<void>((resolve) => (extended = resolve));
    return waits && ++acks === 3 ? Response.json({ messages: [] }) : refuse(503, "overloaded");
  });
  await assert.rejects(
    own.work("t", "g", () => {}, { leaseMs: 30 }),
    UnavailableError,
  );
  assert.equal(acks, 3);
  assert.match(warnings.join(), /take keeps failing/);
});

test("a worker acknowledges with its next take", async () => {
  const calls: string[] = [];
  const { own } = watched(async ({ pathname, searchParams }) => {
    calls.push(searchParams.has("linger_ms") ? "both" : pathname.slice(pathname.lastIndexOf("/") + 1));
    if (calls.length === 3) return refuse(403, "forbidden");
    return Response.json({ messages: [{ offset: 0, id: "j", receipt: "r" }] });
  });
  await assert.rejects(own.work("t", "g", () => {}));
  assert.deepEqual(calls, ["take", "both", "both"]);
});

test("a worker warns of a limit without flooding", async (t) => {
  const pass = clockOf(t);
  for (const [limited, state, takeMs, times] of [
    ["job_memory", "has reached its limit job_memory", 0, 1],
    ["job_memory", "has reached its limit job_memory", 60_000, 3],
    ["max_in_flight", "has reached its limit max_in_flight", 60_000, 1],
    ["paused", "is paused", 60_000, 1],
  ] as const) {
    const pages = [[{ offset: 0, id: "j", receipt: "r" }], [], [], [], []]; // The second is for the acknowledgement.
    const { own, warnings } = watched(async () => {
      pass(takeMs);
      const messages = pages.shift();
      return messages ? Response.json({ messages, limited }) : refuse(403, "forbidden");
    });
    await assert.rejects(own.work("t", "g", () => {}));
    assert.deepEqual(warnings, Array(times).fill(`the queue group g of t ${state}, so jobs may be held back`));
  }
});

test("a worker releases the jobs of an old server", async () => {
  const calls: string[] = [];
  const { own } = watched(async ({ pathname }) => {
    calls.push(pathname.slice(pathname.lastIndexOf("/") + 1));
    return Response.json({ messages: [{ offset: 0, receipt: "r" }] });
  });
  const work = own.work("t", "g", () => calls.push("run"));
  await assert.rejects(work, isOldServer());
  assert.deepEqual(calls, ["take", "release"]);
});

test("a job that may run twice is logged, and one that is finished already is not", async (t) => {
  const pass = clockOf(t);
  for (const [tookMs, status, logged] of [
    [0, 409, /^$/],
    [700_000, 409, /has run out/],
    [0, 403, /not confirmed/],
  ] as const) {
    const { own, warnings } = watched(async ({ pathname }) =>
      pathname.endsWith("/take")
        ? Response.json({ messages: [{ offset: 0, id: "j", receipt: "r" }] })
        : refuse(status, status === 409 ? "stale_receipt" : "forbidden"),
    );
    const stop = new AbortController();
    await own.work("t", "g", () => stop.abort(pass(tookMs)), { leaseMs: 600_000, signal: stop.signal });
    assert.match(warnings.join(), logged);
  }
});

test("a member ends at what an old server refuses", async () => {
  await fill("older", "a");
  for (const [i, [sign, code]] of [
    ["/join", "unknown_field"],
    ["after=start", "unknown_parameter"],
    ["/poll", "method_not_allowed"],
    ["stream_ms", "unknown_parameter"],
    ["linger_ms", "unknown_parameter"],
    ["/commit", "unknown_field"],
  ].entries()) {
    const { own } = watched(async (url, send) => (url.href.includes(`${sign}`) ? refuse(400, `${code}`) : send()));
    await assert.rejects(take(own.consume("older", `older-${i}`, lasting), 2), isOldServer(code));
  }
  const { own } = watched(() => refuse(400, "unknown_parameter"));
  const checked = own.checkOffset("older", { partition: 0, offset: 1n, history: "h" });
  await assert.rejects(checked, isOldServer("unknown_parameter"));
  await assert.rejects(own.request("GET", "/broker/topics?limt=1"), { code: "unknown_parameter" });
});

test("a write is uncertain exactly when it may have left", async () => {
  const failing = (cause: object, more?: ClientOptions) =>
    watched(() => Promise.reject(new TypeError("fetch failed", { cause })), { retryForMs: 0, ...more }).own;
  const [full, reset] = [
    { code: "EMFILE", syscall: "connect" },
    { code: "ECONNRESET", syscall: "read" },
  ];
  for (const cause of [full, { code: "ETIMEDOUT", errors: [full] }, { code: "ERR_SSL_WRONG_VERSION_NUMBER" }]) {
    await assert.rejects(failing(cause).put("n", "k", "v"), UnavailableError);
  }
  await assert.rejects(failing(reset).put("n", "k", "v"), UncertainError);
  const impatient = failing(reset, { retryForMs: Infinity, onRetry: () => assert.fail("given up") });
  await assert.rejects(impatient.produce("t", "x"), UncertainError);
  const { own: foreign } = watched(async () => Response.json({}));
  for (const write of [() => foreign.produce("t", "x"), () => foreign.put("n", "k", "v"), () => foreign.atomic([])]) {
    await assert.rejects(write, UncertainError);
  }
});

test("a server's path is kept", async () => {
  const paths: string[] = [];
  const fetch = async (url: unknown) => Response.json(paths.push(new URL(String(url)).pathname));
  await new Client([`${AYDER_SERVER}/ayder//`, `${AYDER_SERVER}/ayder`], { fetch }).delete("n", "k");
  assert.deepEqual(new Set(paths), new Set(["/ayder/leader", "/ayder/kv/n/k"]));
});

test("results can be read as text, printed and serialised", async () => {
  const position = await client.produce("shown", '{"n":1}', {
    key: "änn",
    headers: { a: "1", b: binary(256).slice(255) },
    partition: 0,
  });
  assert.equal(JSON.stringify(position), '{"partition":0,"offset":0}');
  await client.produceBatch("shown", [{ value: null }, { value: "half a character: \ud83d", key: "" }], {
    partition: 0,
  });
  const [record, tombstone, text] = await take(client.consume("shown", "g"), 3);
  assert.ok(record && tombstone && text);
  assert.deepEqual([record.json(), record.keyText, record.headersText.a], [{ n: 1 }, "änn", "1"]);
  assert.deepEqual([tombstone.json(), tombstone.keyText, { ...tombstone }.text], [null, null, ""]);
  assert.equal(structuredClone(text).text, "half a character: \ufffd");
  assert.throws(() => text.json(), /shown\/0\/2 is not JSON/);
  const fields = { key: "änn", value: '{"n":1}', headers: { a: "1", b: { base64: "/w==" } } };
  assert.deepEqual(JSON.parse(`${record}`), { topic: "shown", partition: 0, offset: 0, tsMs: record.tsMs, ...fields });
  assert.match(inspect(record), /key: 'änn'/);
  const outcome = await client.atomic([op.put("shown", "k", "[1]")]);
  assert.match(JSON.stringify(outcome), /"results":\[{"cas":1}]/);
  const entry = await client.get("shown", "k");
  assert.deepEqual([entry?.json(), JSON.stringify(entry)], [[1], '{"value":"[1]","text":"[1]","cas":1}']);
  assert.match(JSON.stringify(await client.get("huge", "k")), /"cas":"9007199254740993"/);
});

test("a program makes its own records, jobs and entries", () => {
  const fields = { topic: "t", partition: 1, offset: 2n, tsMs: 3, key: utf8("k"), headers: { h: utf8("v") } };
  const job: Job = makeRecord({ ...fields, value: utf8("[4]"), text: "", attempt: 1, group: "g", receipt: "r" });
  assert.deepEqual([job.text, job.json(), job.keyText, job.headersText], ["[4]", [4], "k", { h: "v" }]);
  assert.deepEqual([job.toJSON().offset, job.toJSON().receipt], [2, "r"]);
  const masked: StoredRecord = makeRecord({ ...job, value: null, key: null, keyText: "old" });
  assert.deepEqual([masked.text, masked.json(), masked.keyText, masked.offset], ["", null, null, 2n]);
  const entry: Entry = makeEntry({ value: utf8("5"), cas: 6n });
  assert.deepEqual([entry.json(), JSON.parse(JSON.stringify(entry))], [5, { value: "5", text: "5", cas: 6 }]);
  const change: Change = makeEntry({ kind: "put", key: "k", value: utf8("7"), cas: 8n });
  assert.equal(change.kind === "put" && change.json(), 7);
});

test("topics are created and described", async () => {
  for (const _ of [1, 2]) await client.createTopic("made", { partitions: 2, ttlMs: 900_000, compact: true });
  await assert.rejects(client.createTopic("made", { partitions: 3 }), { status: 409 });
  await client.produce("made", "x", { key: "k", partition: 1 });
  const { partitions, ...settings } = await client.describeTopic("made");
  assert.deepEqual(settings, {
    name: "made",
    mode: "sealed",
    ttlMs: 900_000,
    maxBytes: 0,
    retain: "all",
    compact: true,
  });
  assert.deepEqual(
    partitions.map((p) => p.nextOffset),
    [0n, 1n],
  );
  assert.match(JSON.stringify(partitions), /"nextOffset":1/);
  await assert.rejects(client.describeTopic("unmade"), { code: "unknown_topic" });
});

test("a member outlasts one of its topics", async () => {
  await fill("dropped", "a");
  const records = client.consume(["dropped", "kept"], "both");
  await records.next();
  await client.request("DELETE", "/broker/topics/dropped");
  await fill("kept", "b");
  assert.deepEqual(await texts(records, 1), ["b"]);
});

test("a program can give a job its own id", async () => {
  await fill("own-id", "a");
  const stop = new AbortController();
  let copy: Job | undefined;
  const handler: Handler = (job) => {
    stop.abort();
    copy = { ...Object.assign(job, { id: "own" }) };
  };
  await client.work("own-id", "g", handler, { signal: stop.signal, onError: () => {} });
  assert.equal(copy?.id, "own");
});

test("jobs are retried, rejected and given back", async () => {
  await fill("jobs", "a");
  await client.request("PUT", "/broker/queues/jobs/g", { backoff_ms: 1 });
  const attempts: number[] = [];
  const ids = new Set<string | undefined>();
  for (const last of [new Error("stopped"), new Reject("no use")]) {
    const stop = new AbortController();
    const handler: Handler = (job) => {
      ids.add(job.id);
      if (attempts.push(job.attempt) === 1) throw new Error("half a character: \ud83d");
      stop.abort();
      throw last;
    };
    await client.work("jobs", "g", handler, { leaseMs: 600_000, signal: stop.signal, onError: () => {} });
  }
  assert.deepEqual(attempts, [1, 2, 2]);
  assert.match([...ids].join(), /^[0-9a-f]{32}$/);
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
  const wrong = (value: unknown) => value as never;
  assert.throws(() => new Client(wrong(undefined)), /the servers must be .* not undefined/);
  assert.throws(() => client.batches("t", "g", wrong(100)), /options must be an object, not Number/);
  assert.throws(() => client.batches("t", "g", { size: 0 }), /size must be/);
  assert.throws(() => client.consume("t", "g", { start: wrong("end") }), /start must be/);
  await assert.rejects(client.consume("t", wrong({})).next(), /a name must be a string, not Object/);
  await assert.rejects(client.produce("t", "x", wrong("key")), /options must be an object/);
  await assert.rejects(client.produce("t", "x", { key: wrong(7) }), /a key must be .* not Number/);
  await assert.rejects(client.produce("t", "x", { headers: { n: wrong(7) } }), /the header n must be/);
  await assert.rejects(client.produce("t", "x", { headers: wrong(new Map()) }), /plain object, not Map/);
  await assert.rejects(client.produceBatch("t", [wrong("a")]), /a message must be an object/);
  for (const handler of [{}, function* () {}])
    await assert.rejects(client.work("t", "g", wrong(handler)), /handler must/);
  await assert.rejects(client.work("t", "no name", console.log), { status: 400 });
  await assert.rejects(client.follow("none").next(), { code: "unknown_topic" });
});
