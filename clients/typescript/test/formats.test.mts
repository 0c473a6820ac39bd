// Tests binary batches, their fallback and compression. It runs as a part of client.test.mts.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import zlib from "node:zlib";
import { Client, type ClientOptions, type Message, op } from "ayder";

const { AYDER_SERVER = "" } = process.env;
const options = { token: "dev", timeoutMs: 120_000, retryForMs: 120_000 };
const client = new Client(AYDER_SERVER, options);

/** Makes a client that keeps its requests. `answer` gets their count so far, and a way to the real server. */
function recording(
  answer = (_: number, send: () => Promise<Response>): Response | Promise<Response> => send(),
  more: ClientOptions = {},
) {
  const sent: { isBinary: boolean; headers: Headers; bytes: number }[] = [];
  const own = new Client(AYDER_SERVER, {
    ...options,
    ...more,
    fetch: async (url, { headers, body, ...rest } = {}) => {
      const bytes = body instanceof Uint8Array ? body.length : 0;
      sent.push({ isBinary: String(url).includes("format=batch"), headers: new Headers(headers), bytes });
      return answer(sent.length, () => fetch(url, { headers, body, ...rest }));
    },
  });
  return { own, sent, formats: () => sent.map(({ isBinary }) => (isBinary ? "binary" : "lines")).join(" ") };
}

test("lines and binary batches store the same", async () => {
  const { own, formats } = recording();
  const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
  const delayMs = 600_000;
  const batch: Message[] = [
    { value: bytes, key: bytes.subarray(9), headers: { raw: bytes, 'ä"\ud83d': "", ["__proto__"]: "p" }, delayMs },
    { value: null, key: "" },
    { value: "", delayMs: -1, headers: {} },
    { value: "\ufeffä\n\ud83d", headers: { war: "😀" } },
  ];
  for (let i = 0; i < 2; i++) await own.produceBatch("forms", batch, { partition: 0 });
  assert.equal(formats(), "lines binary");
  type Page = { messages: { offset: number; ts_ms: number; deliver_at_ms?: number }[] };
  const { messages } = await client.request<Page>("GET", "/broker/consume/forms/g/0?encoding=b64");
  // The server reads its clock separately for the two times.
  const stored = messages.map(({ offset, ts_ms, deliver_at_ms = ts_ms, ...rest }) => [
    Math.round(Math.abs(deliver_at_ms - ts_ms) / delayMs),
    rest,
  ]);
  assert.deepEqual(stored.slice(0, 4), stored.slice(4));
  assert.equal(stored[0]?.[0], 1);
  const names: string[] = [];
  for await (const { headers } of client.consume("forms", "h", { untilEnd: true })) names.push(...Object.keys(headers));
  assert.deepEqual(names.slice(4), ["raw", 'ä"\ufffd', "__proto__", "war"]);
});

test("every way to send sets a timestamp", async () => {
  const { own, formats } = recording();
  const [key, last] = ["k", Number.MAX_SAFE_INTEGER];
  const batch = [0, undefined, last].map((tsMs) => ({ value: "", key, tsMs }));
  for (let i = 0; i < 2; i++) await own.produceBatch("times", batch);
  assert.equal(formats(), "lines binary");
  await own.produce("times", "", { key, tsMs: 1 });
  await own.atomic([0, 2].map((tsMs) => op.produce("times", "", { key, tsMs })));
  const producer = own.producer("times");
  await producer.send("", { key, tsMs: 3 });
  await producer.submit("", { key, tsMs: 4 });
  await producer.close();
  const times: unknown[] = [];
  for await (const { tsMs } of client.consume("times", "g", { untilEnd: true })) {
    times.push(Math.abs(tsMs - Date.now()) < 3_600_000 ? "now" : tsMs);
  }
  assert.deepEqual(times, [0, "now", last, 0, "now", last, 1, 0, 2, 3, 4]);
});

test("a bad timestamp is refused before it is sent", async () => {
  for (const tsMs of [-1, 1.5, Number.NaN, 2 ** 53, new Date()] as number[]) {
    await assert.rejects(client.produce("times", "", { tsMs }), /tsMs must be/);
    assert.throws(() => op.produce("times", "", { tsMs }), /tsMs must be/);
  }
});

test("a refused binary batch goes again as lines, and is stored once", async () => {
  const refusals = [
    [400, "unknown_parameter"],
    [400, "bad_parameter"],
    [415, "x"],
    [413, "x"],
    [400, ""],
  ] as const;
  let offset = 0n;
  for (const [status, error] of refusals) {
    const { own, formats } = recording((count, send) => (count === 2 ? Response.json({ error }, { status }) : send()));
    for (const value of "abc") {
      const positions = await own.produceBatch("rollback", [{ value }, { value }], { partition: 0 });
      for (const position of positions) assert.equal(position.offset, offset++);
    }
    assert.equal(formats(), "lines binary lines lines");
  }
});

test("an uncertain batch goes again as lines, unless those are too large", async () => {
  const { own, sent, formats } = recording((count, send) => {
    if (count === 2) return send().then(() => Promise.reject(new TypeError("fetch failed")));
    return count === 3 ? Response.json({ error: "body_too_large" }, { status: 413 }) : send();
  });
  for (const offset of [0n, 1n, 2n]) {
    assert.equal((await own.produce("uncertain-form", new Uint8Array(100), { partition: 0 })).offset, offset);
  }
  assert.equal(formats(), "lines binary lines binary binary");
  for (const { headers } of sent.slice(2, 4)) assert.match(headers.get("Ayder-Session") ?? "", /retry_ms/);
});

test("a batch is lines by the setting, or without retries", async () => {
  const runs = [recording(undefined, { plainText: true }), recording(undefined, { retryForMs: 0 })];
  process.env.AYDER_PLAIN_TEXT = "1";
  runs.push(recording());
  delete process.env.AYDER_PLAIN_TEXT;
  for (const { own, formats } of runs) {
    for (const value of "ab") await own.produce("plain-text", value);
    assert.equal(formats(), "lines lines");
  }
});

test("a refusal of the message keeps the format", async () => {
  const { own, formats } = recording();
  await own.produce("kept-format", "a");
  await assert.rejects(own.produce("kept-format", "b", { delayMs: 1e30 }), { code: "bad_ndjson" });
  await own.produce("kept-format", "c");
  assert.equal(formats(), "lines binary lines binary");
});

test("binary batches keep to batchBytes, and a send that waits has copied its message", async () => {
  const { own, sent } = recording();
  await own.produce("reused", Uint8Array.of(0), { partition: 0 });
  const producer = own.producer("reused", { inFlight: 1, batchBytes: 210, partition: 0 });
  const bytes = new Uint8Array(1);
  await Promise.all([...Array.from({ length: 29 }, (_, i) => producer.send(bytes.fill(i + 1))), producer.close()]);
  assert.ok(sent.every(({ bytes }) => bytes <= 210));
  let count = 0;
  for await (const { value } of client.consume("reused", "g", { untilEnd: true })) assert.equal(value?.[0], count++);
  assert.equal(count, 30);
});

test("a batch holds as many tiny messages as lines", async () => {
  for (const count of [20, 2000]) {
    const { own, sent } = recording();
    await own.produce("tiny", "a");
    const batchBytes = count * '{"value_b64":"YQ=="}\n'.length;
    const producer = own.producer("tiny", { inFlight: 1, batchBytes });
    await Promise.all([...Array.from({ length: count }, () => producer.send("a")), producer.close()]);
    assert.equal(sent.length, 2);
    assert.ok(sent.every(({ bytes }) => bytes <= batchBytes));
    assert.equal(sent[1]?.isBinary, count > 20 && Boolean(process.getBuiltinModule));
  }
});

test("batches of any kind of message are full, and keep to batchBytes", async () => {
  const quoted = '"a"'.repeat(1400);
  const cases: [Message, lineBytes: number, isOffered: boolean, requests: number][] = [
    [{ value: "a", delayMs: 1000 }, 37, true, 1],
    [{ value: null }, 14, true, 1],
    [{ value: "a", headers: Object.fromEntries([..."abcdef"].map((name) => [name, "1"])) }, 108, false, 2],
    [{ value: quoted }, quoted.length + 20, true, 2],
    [{ value: quoted }, quoted.length + 100, false, 2],
  ];
  for (const [message, lineBytes, isOffered, requests] of cases) {
    const { own, sent } = recording();
    if (isOffered) await own.produce("full", "a");
    sent.length = 0;
    const producer = own.producer("full", { inFlight: 1, batchBytes: 10 * lineBytes });
    await Promise.all([...Array.from({ length: 10 }, () => producer.send(message.value, message)), producer.close()]);
    assert.equal(sent.length, requests, `lines of ${lineBytes} bytes`);
    assert.ok(sent.every(({ bytes }) => bytes <= 10 * lineBytes));
  }
});

test("text with a header or a delay, and a tombstone's key, count as text", async () => {
  const text = '"ä'.padEnd(300, "x");
  for (const [value, more, line] of [
    [text, { headers: { h: "" } }, { value: text, header_pairs: [["h", ""]] }],
    [text, { delayMs: 5 }, { value: text, delay_ms: 5 }],
    [null, { key: text }, { null: true, key: text }],
  ] as const) {
    const { own, sent } = recording();
    await own.produce("texts", "a");
    const batchBytes = 20 * Buffer.byteLength(`${JSON.stringify(line)}\n`);
    const producer = own.producer("texts", { inFlight: 1, batchBytes });
    await Promise.all([...Array.from({ length: 20 }, () => producer.send(value, more)), producer.close()]);
    assert.equal(sent.length, 2);
    assert.ok(sent.every(({ bytes }) => bytes <= batchBytes));
  }
});

test("only a slow link carries compressed batches and pages", async (t) => {
  let [now, stepMs] = [performance.now(), 0];
  t.mock.method(performance, "now", () => (now += stepMs));
  const { own, sent } = recording();
  const values: string[] = [];
  const produce = async (value: string | Uint8Array = randomBytes(20).toString("hex").repeat(1000)) => {
    await own.produce("compressed", value, { partition: 0 });
    values.push(Buffer.from(value).toString("hex"));
    return sent.at(-1)?.headers.get("Content-Encoding");
  };
  for (let i = 0; i < 5; i++) assert.equal(await produce(), null);
  stepMs = 100;
  for (let i = 0; i < 3; i++) await produce();
  assert.deepEqual([await produce(randomBytes(40_000)), await produce("a".repeat(1000))], [null, null]);
  for (let i = 0; i < 3; i++) assert.equal(await produce(), "gzip");

  // Small pages make enough transfers. Fetch expands a poll's page itself, and the dispatcher does not.
  stepMs = 10;
  const gunzip = t.mock.method(zlib, "gunzip");
  const dispatcher = Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.2"));
  const dispatch = dispatcher.dispatch.bind(dispatcher);
  let asked = 0;
  t.mock.method(dispatcher, "dispatch", (request: { path: string; headers: object }, handler: object) => {
    asked += Number(JSON.stringify(request.headers).toLowerCase().includes("ayder-compress"));
    return dispatch({ ...request, path: request.path.replace(/max_bytes=\d+/, "max_bytes=8192") }, handler);
  });
  for (const [i, reader] of [client, client, own].entries()) {
    const got: string[] = [];
    asked = 0;
    gunzip.mock.resetCalls();
    for await (const { value } of reader.consume("compressed", `g${i}`, { untilEnd: i > 0, sessionMs: 300_000 })) {
      if (got.push(Buffer.from(value ?? []).toString("hex")) === values.length) break;
    }
    assert.deepEqual(got, values);
    assert.ok(asked > 0);
    assert.equal(gunzip.mock.callCount() > 0, reader === client);
  }
});

for (const [name, message] of Object.entries<Message>({
  "a lone surrogate": { value: `${'"a",'.repeat(1100)}\ud83d` },
  "a quoted header name": { value: "a", headers: { '"a"': "1" } },
})) {
  test(`lines with ${name} keep to batchBytes`, async () => {
    const { own, sent } = recording();
    const batchBytes = 64 << 10;
    const producer = own.producer("escapes", { inFlight: 1, batchBytes });
    const length = message.headers ? 1500 : 15;
    await Promise.all([...Array.from({ length }, () => producer.send(message.value, message)), producer.close()]);
    for (const { bytes } of sent) assert.ok(bytes <= batchBytes, `${bytes} bytes`);
  });
}

test("the key of a long value counts as text", async () => {
  const [value, key] = ["v".repeat(5000), "k".repeat(900)];
  const { own, sent } = recording();
  const rowBytes = 32;
  const batchBytes = 20 * (`${JSON.stringify({ value, key })}\n`.length + rowBytes);
  const producer = own.producer("long", { inFlight: 1, batchBytes });
  await Promise.all([...Array.from({ length: 20 }, () => producer.send(value, { key })), producer.close()]);
  assert.equal(sent.length, 1);
});

test("every combination of fields counts as its line does", async () => {
  const { Row, Rows, rowBytes } = await import(new URL("rows.js", import.meta.resolve("ayder")).href);
  const texts = ["", "a", '"\\', "é😀", "\n\0", '"\ud83d'];
  const fields = [null, ...texts, ...texts.map((text) => text.repeat(4097)), randomBytes(2), randomBytes(4097)];
  const rests = [{}, { delayMs: 12 }, { headers: {} }, ...texts.map((text) => ({ headers: { [text]: text, b: "" } }))];
  for (const message of fields.flatMap((value) => fields.map((key) => ({ value, key })))) {
    for (const rest of [...rests, { tsMs: 0 }, { tsMs: 1_700_000_000_123 }]) {
      const [row, rows] = [new Row(message.value, { ...message, ...rest }, true), new Rows()];
      rows.add(row);
      const line = `${Buffer.from(rows.toLines())}\n`;
      const { value = "", key = "" } = JSON.parse(line);
      const longTexts = [value, key].filter((text) => text.length > 4096).length;
      assert.equal(row.bytes, Buffer.byteLength(line) + longTexts * rowBytes, line.slice(-100));
    }
  }
});
