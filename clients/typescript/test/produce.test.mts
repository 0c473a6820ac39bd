// Tests sessions, duplicates, deadlines and the producer. It runs as a part of client.test.mts.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import {
  Client,
  type ClientOptions,
  Failure,
  op,
  type Position,
  ServerError,
  StoppedError,
  UnavailableError,
  UncertainError,
} from "ayder";

const { AYDER_SERVER = "", ABSENT = "" } = process.env;
const options = { token: "dev", timeoutMs: 120_000, retryForMs: 120_000 };
const client = new Client(AYDER_SERVER, options);

interface Attempt {
  key: string;
  session: string;
  number: number;
  after: string | null;
  header: string | null;
  body: string;
  /** Passes it to the real server. */
  send(): Promise<Response>;
}

/** Makes a client that keeps its warnings and attempts. `answer` gets each attempt, and their count so far. */
function recording(answer: (attempt: Attempt, count: number) => Response | Promise<Response>, more?: ClientOptions) {
  const attempts: Attempt[] = [];
  const warnings: string[] = [];
  const own = new Client(AYDER_SERVER, {
    ...options,
    ...more,
    onWarning: (message) => warnings.push(message),
    fetch: async (url, init) => {
      const { searchParams } = new URL(String(url));
      const [key, after] = [searchParams.get("idempotency_key") ?? "", searchParams.get("after")];
      const [session = "", number] = key.split(".");
      const header = new Headers(init?.headers).get("Ayder-Session");
      const body = init?.body instanceof Uint8Array ? new TextDecoder().decode(init.body) : "";
      const attempt = { key, session, number: Number(number), after, header, body, send: () => fetch(url, init) };
      return answer(attempt, attempts.push(attempt));
    },
  });
  return { own, attempts, warnings };
}

const stored = () => Response.json({ partition: 0, first_offset: 0, batch_id: 1, sealed: true });
const refuse = (status: number, error: string) => Response.json({ error }, { status });
const lose = () => Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNRESET" } }));
const silence = () => new Promise<never>(() => {});
const textOf = ({ value, value_b64 = "" }: Record<string, string>) =>
  value ?? Buffer.from(value_b64, "base64").toString();
const valuesOf = ({ body }: Attempt): string[] =>
  body
    .trim()
    .split("\n")
    .map((line) => textOf(JSON.parse(line)));
const isCertain = (code: string) => (error: unknown) => error instanceof ServerError && error.code === code;

/** Stops both clocks. They then move only as the returned object is changed. */
function stopClocks(t: TestContext): { steadyMs: number; wallMs: number } {
  const clocks = { steadyMs: Math.ceil(performance.now()), wallMs: Date.now() };
  t.mock.method(performance, "now", () => clocks.steadyMs);
  t.mock.method(Date, "now", () => clocks.wallMs);
  return clocks;
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await nextTurn();
}

async function countOf(topic: string): Promise<number> {
  return (await client.describeTopic(topic)).partitions.reduce((sum, { messages }) => sum + messages, 0);
}

test("calls take turns in a session, and concurrent ones have their own", async () => {
  const { own, attempts } = recording((_, count) => (count === 2 ? refuse(403, "forbidden") : stored()));
  await own.produce("t", "a");
  await assert.rejects(own.produceBatch("t", [{ value: "b" }]), ServerError);
  await own.atomic([op.put("n", "k", "v")]);
  for (const [i, { key, header }] of attempts.entries()) {
    assert.match(key, /^[A-Z2-7]{13}\.\d+\.[A-Z2-7]{8}$/);
    assert.ok(key.startsWith(`${attempts[0]?.session}.${i + 1}.`));
    assert.equal(header, "first");
  }
  assert.equal(new Set(attempts.map(({ key }) => key.slice(-8))).size, 3);
  for (let round = 0; round < 3; round++) await Promise.all([..."abcd"].map((value) => own.produce("t", value)));
  assert.equal(new Set(attempts.map(({ session }) => session)).size, 4);

  await own.produce("t", "a", { idempotencyKey: "mine.1" });
  await own.atomic([], { idempotencyKey: "mine.2" });
  for (const { key, header } of attempts.slice(-2)) assert.deepEqual([key.slice(0, 4), header], ["mine", null]);
});

test("a rocket topic gets no session", async () => {
  const { own, attempts } = recording(({ key }) => (key ? refuse(400, "needs_sealed") : stored()));
  await own.produce("t", "a");
  assert.deepEqual([attempts[1]?.key, attempts[1]?.header], ["", null]);
});

test("a retry tells the age of the first attempt that may be stored, by the clock that has run further", async (t) => {
  const clocks = stopClocks(t);
  const { own, attempts } = recording((_, count) => {
    clocks.steadyMs += 100;
    clocks.wallMs += count === 3 ? 5000 : -20;
    if (count === 1) return refuse(503, "no_leader");
    return count < 4 ? lose() : stored();
  });
  await own.atomic([]);
  await own.atomic([]);
  const headers = attempts.map(({ header }) => header);
  assert.deepEqual(headers, ["first", "first", "retry_ms=100", "retry_ms=4980", "first"]);
  assert.equal(new Set(attempts.slice(0, 4).map(({ key }) => key)).size, 1);
});

test("a call whose responses are lost is stored once, and is no duplicate", async () => {
  const { own, attempts } = recording(({ send }, count) => (count % 3 ? send().then(lose) : send()));
  await client.createTopic("unheard", { partitions: 4 });
  const batch = [..."abcdefgh"].map((key) => ({ key, value: key }));
  const results = [await own.produce("unheard", "x"), ...(await own.produceBatch("unheard", batch))];
  await own.atomic([op.produce("unheard", "y")]);
  assert.ok(results.every(({ duplicate }) => duplicate === false));
  assert.equal(await countOf("unheard"), 10);
  assert.match(attempts.map(({ header }) => `${header} `).join(""), /^(first (retry_ms=\d+ ){2}){3}$/);
});

test("a session that a clone has used is replaced", async () => {
  const { own, attempts } = recording(({ send }) => send());
  await own.produce("cloned", "a");
  const path = `/broker/topics/cloned/produce?partition=0&idempotency_key=${attempts[0]?.session}.2.CLONE`;
  await client.request("POST", path, "clone's", { headers: { "Ayder-Session": "first" } });
  for (const value of "bc") assert.equal((await own.produce("cloned", value, { partition: 0 })).duplicate, false);
  assert.equal(await countOf("cloned"), 4);
  const seen = attempts.map(({ session, number }) => `${session === attempts[0]?.session ? "old" : "new"} ${number}`);
  assert.deepEqual(seen, ["old 1", "old 2", "new 1", "new 2"]);
});

test("a refused session is replaced once, and never after an attempt that may be stored", async () => {
  for (const lost of [false, true]) {
    const { own, attempts } = recording((_, count) => {
      if (count === 1 && lost) return lose();
      return count <= 2 ? refuse(409, "uncertain") : stored();
    });
    await assert.rejects(own.produce("t", "a"), lost ? UncertainError : isCertain("uncertain"));
    assert.equal(attempts.length, 2);
    await own.produce("t", "b");
    assert.equal(new Set(attempts.map(({ session }) => session)).size, lost ? 2 : 3);
  }
});

test("a key that was used before gives a duplicate, which equals the first result", async () => {
  const first = await client.produce("again", "a", { idempotencyKey: "one", partition: 0 });
  const second = await client.produce("again", "b", { idempotencyKey: "one", partition: 0 });
  assert.deepEqual([first.duplicate, second.duplicate], [false, true]);
  const plain: Position = { partition: 0, offset: 0n };
  assert.deepEqual([first, second], [plain, plain]);
  assert.equal(JSON.stringify(second), '{"partition":0,"offset":0}');
  const batch = [..."abcdefgh"].map((key) => ({ key, value: key }));
  for (const expected of [false, true]) {
    const results = await client.produceBatch("again", batch, { idempotencyKey: "many" });
    assert.ok(results.every(({ duplicate }) => duplicate === expected));
  }
});

/** Returns every call that takes a deadline, and whether it writes. */
function callsOf(own: Client, limit: { deadlineMs: number }): [() => Promise<unknown>, boolean][] {
  return [
    [() => own.produce("t", "a", limit), true],
    [() => own.produceBatch("t", [{ value: "a" }], limit), true],
    [() => own.atomic([], limit), true],
    [() => own.put("n", "k", "v", limit), true],
    [() => own.delete("n", "k", limit), true],
    [() => own.createTopic("t", limit), true],
    [() => own.request("POST", "/t", "", limit), true],
    [() => own.get("n", "k", limit), false],
    [() => own.describeTopic("t", limit), false],
    [() => own.checkOffset("t", { partition: 0, offset: 1n, history: "h" }, limit), false],
  ];
}

test("a deadline names a server that is down, and leaves no doubt", async (t) => {
  const clocks = stopClocks(t);
  const onRetry = () => {
    clocks.steadyMs += 600_000;
  };
  const own = new Client(ABSENT, { ...options, retryForMs: Infinity, onRetry });
  const calls = callsOf(own, { deadlineMs: 600_000 });
  for (const [call] of calls.slice(0, 4)) {
    await assert.rejects(call, { name: "UnavailableError", message: /deadline of 600000 ms: .*ECONNREFUSED/ });
  }
});

test("a deadline names a server that is slow, and leaves a write in doubt", async (t) => {
  stopClocks(t);
  for (const [call, writes] of callsOf(recording(silence).own, { deadlineMs: 2 })) {
    const error = (await call().catch((error) => error)) as Error;
    assert.ok(error instanceof (writes ? UncertainError : UnavailableError));
    assert.match(error.message, /deadline of 2 ms: .* is slow to respond/);
    assert.equal((error.cause as Error).name, "TimeoutError");
  }
});

test("a deadline tells a produce that has left from one that has no connection", async (t) => {
  stopClocks(t);
  const sockets: Socket[] = [];
  const mute = createServer((socket) => sockets.push(socket.on("error", () => {})));
  await once(mute.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    mute.close();
    for (const socket of sockets) socket.destroy();
  });
  const address = `127.0.0.1:${(mute.address() as AddressInfo).port}`;
  const produce = (url: string, deadlineMs: number) => new Client(url, options).produce("t", "a", { deadlineMs });
  // The handshake never ends.
  await assert.rejects(produce(`https://${address}`, 5), { name: "UnavailableError", message: /down, or slow to/ });
  let error: unknown;
  // On a busy machine, a short deadline ends before the connection is made.
  for (let ms = 20; !(error instanceof UncertainError); ms *= 2) {
    error = await produce(`http://${address}`, ms).catch((error) => error);
    assert.ok(ms < 60_000);
  }
  assert.match(error.message, /slow to respond/);
});

test("one deadline covers all attempts, also in another session", async (t) => {
  const clocks = stopClocks(t);
  const { own, attempts } = recording((_, count) => {
    clocks.steadyMs += 40_000;
    return count === 1 ? refuse(409, "uncertain") : lose();
  });
  await assert.rejects(own.produce("t", "a", { deadlineMs: 100_000 }), {
    name: "UncertainError",
    message: /the deadline/,
  });
  assert.equal(attempts.length, 3);
  await assert.rejects(own.produce("t", "a", { deadlineMs: 0 }), { name: "UnavailableError", message: /nothing was/ });
  await assert.rejects(own.produce("t", "a", { deadlineMs: Number.NaN }), /deadlineMs must be/);
  assert.equal(attempts.length, 3);
  const signal = AbortSignal.timeout(1);
  await assert.rejects(recording(silence).own.get("n", "k", { deadlineMs: Infinity, signal }), {
    name: "TimeoutError",
  });
});

/** Makes a client whose attempts wait until the test answers them. */
function held() {
  const answers: ((response: Response | Promise<Response>) => void)[] = [];
  const recorded = recording(() => new Promise((resolve) => answers.push(resolve)), { retryForMs: 0 });
  const arrived = (count: number) => until(() => answers.length >= count);
  const answer = async (index: number, respond: () => Response | Promise<Response> = stored) => {
    await arrived(index + 1);
    answers[index]?.(respond());
  };
  return { ...recorded, arrived, answer };
}

/** A batch of this size holds two messages with a value of one letter. */
const twoLines = 2 * '{"value_b64":"YQ=="}\n'.length;

test("a producer holds two batches, and further messages wait in order", async () => {
  const { own, attempts, arrived, answer } = held();
  const producer = own.producer("t", { inFlight: 1, batchBytes: twoLines });
  const stop = new AbortController();
  const large = "L".repeat(100);
  const accepted: string[] = [];
  const send = (value: string) => producer.send(value).then(() => accepted.push(value));
  const sends = ["a", "b", "c", "ää", "d", large, "e"].map(send);
  const givenUp = assert.rejects(producer.send("x", { signal: stop.signal }), { name: "AbortError" });
  let flushed = false;
  const flush = producer.flush().then(() => {
    flushed = true;
  });
  await Promise.all([arrived(1), ...sends.slice(0, 3)]);
  await nextTurn();
  assert.deepEqual(accepted.sort(), ["a", "b", "c"]);
  stop.abort();
  for (let i = 0; i < 5; i++) await answer(i);
  await arrived(6);
  await producer.send("later");
  assert.ok(!flushed);
  await answer(5);
  await Promise.all([flush, givenUp, ...sends]);
  await Promise.all([producer.close(), answer(6)]);
  assert.deepEqual(attempts.map(valuesOf), [["a", "b"], ["c"], ["ää"], ["d"], [large], ["e"], ["later"]]);
  await assert.rejects(producer.send("y"), /closed/);
});

test("sends that nobody awaits are refused beyond a limit, which frees as they leave", async () => {
  const { own, attempts, answer } = held();
  const producer = own.producer("t", { inFlight: 1, batchBytes: 1, waitingBytes: 25_000 });
  const send = (letter: string, signal?: AbortSignal) => producer.send(letter.repeat(10_000), { signal });
  for (const letter of "ab") await send(letter);
  const stop = new AbortController();
  const sends = [send("c"), assert.rejects(send("x", stop.signal), { name: "AbortError" })];
  await assert.rejects(send("y"), { name: "UnavailableError", message: /not sent.*waitingBytes/ });
  stop.abort();
  sends.push(send("d"));
  await Promise.all([answer(0), sends[0]]);
  sends.push(send("e"));
  await Promise.all([...sends, producer.close(), ...[1, 2, 3, 4].map((i) => answer(i))]);
  assert.equal(attempts.map((attempt) => valuesOf(attempt)[0]?.[0]).join(""), "abcde");
});

test("a deadline ends only the wait of a producer's call", async () => {
  const { own, attempts, answer } = held();
  const producer = own.producer("t", { inFlight: 1, batchBytes: 1 });
  await producer.flush({ deadlineMs: 0 });
  for (const value of "ab") await producer.send(value, { deadlineMs: 0 });
  for (const deadlineMs of [0, 1]) {
    await assert.rejects(producer.send("x", { deadlineMs }), { name: "UnavailableError", message: /not sent/ });
    await assert.rejects(producer.flush({ deadlineMs }), UncertainError);
  }
  await assert.rejects(producer.send("x", { deadlineMs: Number.NaN }), /deadlineMs must be/);
  await assert.rejects(producer.close({ deadlineMs: 1 }), UncertainError);
  await Promise.all([producer.close({ deadlineMs: Infinity }), answer(0), answer(1)]);
  assert.deepEqual(attempts.flatMap(valuesOf), ["a", "b"]);
});

test("a produce uses the program's dispatcher, and its fetch even if that prints as Node's", async (t) => {
  const dispatcher: { dispatch(to: object): void } = Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.2"));
  const dispatch = t.mock.method(dispatcher, "dispatch");
  await client.produce("proxied", "a");
  assert.ok(dispatch.mock.calls.some((call) => JSON.stringify(call.arguments[0]).includes("proxied/produce")));
  const original = fetch;
  t.after(() => {
    globalThis.fetch = original;
  });
  const seen: string[] = [];
  const traced: typeof fetch = (url, init) => {
    seen.push(String(url));
    return original(url, init);
  };
  globalThis.fetch = Object.assign(traced, { toString: () => String(original) });
  await client.produce("proxied", "b");
  assert.ok(seen.some((url) => url.includes("proxied/produce")));
});

test("a small message does not overtake a large one that waits", async () => {
  const { own, attempts } = recording(stored);
  const producer = own.producer("t", { inFlight: 1, batchBytes: twoLines });
  const values = ["a", "b", "c", "large", "d"];
  await Promise.all([...values.map((value) => producer.send(value)), producer.close()]);
  assert.deepEqual(attempts.flatMap(valuesOf), values);
});

test("a producer stores each message once and in the order of its key, through refusals and losses", async () => {
  let running = 0;
  let runningMax = 0;
  const { own } = recording(({ send }, count) => {
    if (count % 7 === 2) return refuse(503, "overloaded");
    runningMax = Math.max(runningMax, ++running);
    return (count % 7 === 4 ? send().then(lose) : send()).finally(() => running--);
  });
  await client.createTopic("lanes", { partitions: 3 });
  const producer = own.producer("lanes", { inFlight: 3, batchBytes: 1000 });
  const sends = Array.from({ length: 300 }, (_, i) => {
    const key = `${i % 10}`;
    return producer.send(`${i}`, { key: i % 3 ? key : new TextEncoder().encode(key), headers: { h: key } });
  });
  await Promise.all([...sends, producer.close()]);
  assert.ok(runningMax > 1 && runningMax <= 3);
  assert.equal(await countOf("lanes"), 300);
  const next = Array.from({ length: 10 }, (_, i) => i);
  let count = 0;
  for await (const { text, keyText, headersText } of client.follow("lanes")) {
    assert.deepEqual([Number(text), headersText.h], [next[Number(keyText)], keyText]);
    next[Number(keyText)] = Number(text) + 10;
    if (++count === 300) break;
  }
});

test("a loop that awaits only the producer lets its batches through", async () => {
  const { own, attempts } = recording(() => nextTurn().then(stored));
  const producer = own.producer("t", { batchBytes: 1 << 30 });
  while (attempts.length < 2) await producer.send("a");
  await producer.close();
  assert.ok(attempts.flatMap(valuesOf).length < 100_000);
});

test("a loop that sends without a pause fills its batches, although they could leave", async (t) => {
  const clocks = stopClocks(t);
  const { own, attempts, answer } = held();
  const producer = own.producer("t");
  for (let i = 1; i <= 5000; i++) {
    await producer.send("a");
    if (i % 100 === 0) clocks.steadyMs += 3;
  }
  const early = attempts.length;
  await Promise.all([producer.close(), ...Array.from({ length: early + 1 }, (_, i) => answer(i))]);
  assert.equal(early, 1);
});

test("a failed batch stops the producer, and every call hears of it", async () => {
  const { own, attempts, warnings, answer } = held();
  const producer = own.producer("t", { inFlight: 1, batchBytes: 1 });
  for (const value of "ab") await producer.send(value);
  const waiting = [producer.send("c"), producer.flush()].map((call) => assert.rejects(call, isCertain("forbidden")));
  await answer(0, () => refuse(403, "forbidden"));
  await Promise.all(waiting);
  for (const call of [() => producer.send("d"), () => producer.flush(), () => producer.close()]) {
    await assert.rejects(call, isCertain("forbidden"));
  }
  assert.deepEqual([attempts.length, warnings], [1, []]);
});

test("a failure for which nobody waits is logged, and the error hands back what is not stored", async () => {
  const { own, attempts, warnings, arrived, answer } = held();
  const producer = own.producer("t", { batchBytes: 1, inFlight: 1000 });
  const submissions = await Promise.all([..."abc"].map((value) => producer.submit(value)));
  await arrived(3);
  assert.deepEqual(
    attempts.map(({ after }) => after),
    [null, attempts[0]?.key, attempts[1]?.key],
  );
  await assert.rejects(producer.flush({ signal: AbortSignal.abort() }), { name: "AbortError" });
  await answer(0);
  await answer(1, () => refuse(403, "forbidden"));
  await answer(3, () => refuse(403, "forbidden"));
  await until(() => warnings.length > 0);
  const error = await producer.flush().catch((error) => error);
  assert.ok(isCertain("forbidden")(error) && error instanceof StoppedError);
  assert.match(`${error}`, /^ServerError: the producer has stopped: 403 forbidden.* hands back 2 /);
  const back = error.failures.map(({ text, cause }) => `${text} ${cause.name}`);
  assert.deepEqual([error.stored, ...back], [1, "b ServerError", "c UnavailableError"]);
  assert.deepEqual(await submissions[0]?.wait(), { partition: 0, offset: 0n });
  await assert.rejects(
    async () => submissions[1]?.wait(),
    (error) => error instanceof Failure && error.text === "b",
  );
  assert.deepEqual(warnings, ["a producer has stopped, and 2 of the messages for t may be lost"]);
});

test("a refusal after a lost response makes the batch uncertain, and those that have named it", async () => {
  const { own, attempts } = recording(({ after }, count) => {
    if (count === 1) return until(() => attempts.length === 2).then(lose);
    return after ? silence() : refuse(403, "forbidden");
  });
  const producer = own.producer("t", { batchBytes: 1, inFlight: 1000 });
  const [, , error] = await Promise.all([producer.send("a"), producer.send("b"), producer.flush().catch((e) => e)]);
  assert.ok(error instanceof StoppedError && error instanceof UncertainError);
  assert.deepEqual(
    error.failures.map(({ cause }) => cause.name),
    ["UncertainError", "UncertainError"],
  );
});

test("an outage fails a call that waits, and stops only a producer without a handler", async () => {
  for (const onFailure of [() => assert.fail("nothing is given up"), undefined]) {
    let isDown = true;
    const { own, attempts } = recording(() => (isDown ? refuse(503, "starting") : stored()), { retryForMs: 0 });
    const producer = own.producer("t", { onFailure });
    const submission = await producer.submit("a");
    await until(() => attempts.length > 2);
    await assert.rejects(submission.wait({ deadlineMs: 0 }), UncertainError);
    const error = await producer.flush().catch((error) => error);
    isDown = false;
    assert.ok(error instanceof (onFailure ? UncertainError : UnavailableError));
    assert.equal(error instanceof StoppedError, !onFailure);
    if (onFailure) await submission.wait();
    else await assert.rejects(producer.send("b"), /has stopped/);
  }
});

test("a batch that was called back outlives a long outage in which the oldest is refused", async (t) => {
  const clocks = stopClocks(t);
  const { own, attempts } = recording((_, count) => {
    if (count === 2) return silence();
    if (count === 3) clocks.wallMs += 3_600_000;
    return count <= 3 ? until(() => attempts.length >= 2).then(() => refuse(503, "no_leader")) : stored();
  });
  const producer = own.producer("t", { batchBytes: twoLines, inFlight: 1000 });
  await Promise.all([...[..."abc"].map((value) => producer.send(value)), producer.close()]);
  assert.deepEqual(attempts.slice(3).flatMap(valuesOf), [..."abc"]);
});

test("batches that wait for each other at the server become fewer and larger", async (t) => {
  const clocks = stopClocks(t);
  const { own, attempts, arrived, answer } = held();
  const producer = own.producer("t", { inFlight: 2 });
  for (const [i, value] of [..."ab"].entries()) await Promise.all([producer.send(value), arrived(i + 1)]);
  clocks.steadyMs += 10;
  await Promise.all([answer(0), producer.send("c"), arrived(3)]);
  clocks.steadyMs += 20;
  await answer(1);
  for (const value of "de") {
    await sleep(30);
    clocks.steadyMs += 100;
    await producer.send(value);
  }
  await Promise.all([answer(2), answer(3)]);
  assert.deepEqual(attempts.map(valuesOf), [["a"], ["b"], ["c"], ["d", "e"]]);
  await producer.close();
});

test("a lasting gateway error warns, and then ends a consumer as itself", async (t) => {
  const clocks = stopClocks(t);
  const { own, warnings } = recording(() => {
    clocks.steadyMs += options.retryForMs / 2;
    return new Response("<html>", { status: 500 });
  });
  await assert.rejects(own.consume("t", "g").next(), ServerError);
  assert.match(warnings.join(), /still waiting/);
});

test("the end of a burst waits for no question about the quota", async () => {
  const { own, attempts, arrived, answer } = held();
  const producer = own.producer("t", { batchBytes: twoLines - 1 });
  const first = await producer.submit("a");
  await Promise.all([producer.send("b"), arrived(2)]);
  await answer(0, () => Response.json({ partition: 0, first_offset: 0, batch_id: 1, sealed: true, durable: true }));
  await first.wait();
  await Promise.all([producer.send("c"), arrived(3)]);
  assert.deepEqual(
    attempts.map(({ body }) => body !== ""),
    [true, true, true],
  );
  await Promise.all([producer.close(), answer(1), answer(2)]);
});

test("a stalled pipeline is called back", async (t) => {
  const timers = t.mock.method(globalThis, "setTimeout");
  const { own, attempts, arrived, answer } = held();
  const producer = own.producer("t", { batchBytes: 1, inFlight: 1000 });
  await Promise.all([...[..."abcd"].map((value) => producer.send(value)), arrived(4)]);
  timers.mock.calls.find((call) => call.arguments[1] === options.timeoutMs / 5)?.arguments[0]();
  await Promise.all([producer.close(), ...[0, 4, 5, 6].map((i) => answer(i))]);
  assert.equal(attempts.flatMap(valuesOf).join(""), "abcdbcd");
});

test("all producers of a client close by one deadline, and hand the rest back", async () => {
  const { own, arrived } = held();
  const back: string[] = [];
  const idle = own.producer("t");
  for (const value of "ab") await own.producer("t", { onFailure: ({ text }) => back.push(text) }).send(value);
  await arrived(2);
  await assert.rejects(own.closeProducers({ deadlineMs: 1 }), StoppedError);
  assert.deepEqual(back.sort(), ["a", "b"]);
  await assert.rejects(idle.send("c"), /closed/);

  const healthy = recording(stored);
  await Promise.all([healthy.own.producer("t").send("a"), healthy.own.closeProducers()]);
  assert.equal(healthy.attempts.length, 1);
});

test("a close that is given up lets an outage end the producer", async () => {
  const { own } = recording(() => refuse(503, "starting"), { retryForMs: 0 });
  const back: Failure[] = [];
  const producer = own.producer("t", { onFailure: (failure) => back.push(failure) });
  await Promise.all([producer.send("a"), assert.rejects(producer.close({ deadlineMs: 0 }), UncertainError)]);
  await until(() => back.length > 0);
  await assert.rejects(producer.close(), StoppedError);
});

test("a refused message fails alone and comes back whole, and the handler may send", async () => {
  await client.createTopic("keyless", { partitions: 1, compact: true });
  const back: Failure[] = [];
  const producer = client.producer("keyless", {
    inFlight: 1,
    batchBytes: 200,
    async onFailure(failure) {
      await producer.send(failure.value, { ...failure, key: "mended" });
      back.push(failure);
    },
  });
  const values = Array.from({ length: 30 }, (_, i) => "é\ud83d".repeat(i));
  const sends = values.map((value, i) => producer.send(value, i === 3 ? { headers: { h: "v" } } : { key: `${i}` }));
  await Promise.all([...sends, producer.flush()]);
  assert.deepEqual(
    back.map(({ key, cause }) => [key, (cause as ServerError).code]),
    [[null, "key_required"]],
  );
  await producer.close();
  const got = new Map<string | null, string>();
  for await (const { keyText, text, headersText } of client.consume("keyless", "g", { untilEnd: true })) {
    got.set(keyText, text + (headersText.h ?? ""));
  }
  const wanted = values.map((_, i): [string, string] => [i === 3 ? "mended" : `${i}`, "é\ufffd".repeat(i)]);
  assert.deepEqual(got, new Map(wanted).set("mended", `${"é\ufffd".repeat(3)}v`));
});

test("a handler that throws stops the producer, so that no flush passes for a success", async () => {
  const { own } = recording(() => refuse(507, "disk_full"));
  const producer = own.producer("t", { onFailure: () => Promise.reject(new RangeError("no room either")) });
  await producer.send("a");
  const error = await producer.flush().catch((error) => error);
  assert.ok(error instanceof StoppedError && error instanceof RangeError);
  assert.equal(error.failures[0]?.text, "a");
});

test("a producer stops at an old server, and hands back all that is not stored", async () => {
  for (const hasHandler of [false, true]) {
    const texts: string[] = [];
    const { own } = recording((attempt) => {
      if (attempt.after) return refuse(400, "unknown_parameter");
      texts.push(...valuesOf(attempt));
      return Response.json({ partition: 0, first_offset: 0, sealed: true });
    });
    const onFailure = hasHandler ? ({ text }: Failure) => texts.push(text) : undefined;
    const producer = own.producer("t", { batchBytes: 1, inFlight: 1000, onFailure });
    await Promise.all([..."abcdefgh"].map((value) => producer.send(value)));
    const error = await producer.flush().catch((error) => error);
    assert.ok(error instanceof StoppedError && !(error instanceof UncertainError));
    assert.match(error.message, /needs a server of version 0.8.0 or newer/);
    assert.equal([...texts, ...error.failures.map(({ text }) => text)].join(""), "abcdefgh");
  }
});

test("a silent node, a proxy that drops headers, a rocket topic and a browser mean one batch at a time", async (t) => {
  for (const kind of ["cluster", "proxy", "rocket", "browser"]) {
    if (kind === "browser") Object.assign(globalThis, { document: {} });
    t.after(() => Reflect.deleteProperty(globalThis, "document"));
    const values: string[] = [];
    const { own, attempts } = recording((attempt) => {
      if (kind === "rocket" && attempt.key) return refuse(400, "needs_sealed");
      if (attempt.after) return kind === "proxy" ? refuse(400, "bad_parameter") : refuse(503, "not_upgraded");
      values.push(...valuesOf(attempt));
      return Response.json({ partition: 0, first_offset: 0, sealed: kind !== "rocket" });
    });
    const producer = own.producer("t", { batchBytes: 1, inFlight: 1000 });
    await Promise.all([...[..."abcdefgh"].map((value) => producer.send(value)), producer.close()]);
    const named = attempts.filter(({ after }) => after).length;
    assert.equal(values.join(""), "abcdefgh");
    assert.ok(kind === "browser" ? named === 0 : named > 0 && named <= 7); // Only the first burst names any.
  }
});

test("a producer's signal stops it, and mistakes do not", async () => {
  const { own, arrived } = held();
  const stop = new AbortController();
  const producer = own.producer("t", { signal: stop.signal });
  await assert.rejects(producer.send({} as string), /string or a Uint8Array/);
  await Promise.all([producer.send("a"), arrived(1)]);
  stop.abort();
  await assert.rejects(producer.send("b"), { name: "AbortError" });
  await assert.rejects(producer.flush(), UncertainError);
  assert.throws(() => own.producer(""), /must not be/);
  assert.throws(() => own.producer("t", { inFlight: 0 }), /inFlight must be/);
});

test("a program that ends without a flush has sent all, or says what is lost", async () => {
  const run = async (code: string) => {
    const program = `import { Client } from "ayder";
      const client = new Client(process.env.AYDER_SERVER, ${JSON.stringify(options)}); ${code}`;
    const cwd = new URL(".", import.meta.url);
    return (await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { cwd })).stderr;
  };
  const [ended, exited] = await Promise.all([
    run(`const producer = client.producer("unflushed", { batchBytes: 30 });
      for (const value of "abcde") await producer.send(value);
      await client.producer("unflushed", { partition: 9999 }).send("f");`),
    run(`await client.producer("exited").send("a"); process.exit();`),
  ]);
  assert.equal(await countOf("unflushed"), 5);
  assert.match(ended, /^ayder: a producer has stopped, and 1 of the messages for unflushed may be lost: .*\n$/);
  assert.match(exited, /exits without a flush, and 1 of the messages for exited may be lost/);
});
