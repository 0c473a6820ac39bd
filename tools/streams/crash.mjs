// Writes and follows streams with the official client while servers are killed: node crash.mjs STREAMS SECONDS URL...
// It fails unless every reader has every message once and in order.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { DurableStream, IdempotentProducer, stream } from "@durable-streams/client";

const [streams, seconds, ...servers] = process.argv.slice(2);
const backoffOptions = { initialDelay: 50, maxDelay: 500, multiplier: 1.3 };

// The producer leaves it to its fetch to repeat a request.
async function patientFetch(...request) {
  for (;;) {
    const answer = await fetch(...request).catch(() => null);
    if (answer && answer.status < 500) return answer;
    await sleep(100);
  }
}

async function write(handle) {
  const producer = new IdempotentProducer(handle, "writer", { fetch: patientFetch, onError: assert.ifError });
  let count = 0;
  for (; count < seconds * 10; await sleep(100)) producer.append(JSON.stringify({ n: count++ }));
  await producer.close();
  return count;
}

// The client repeats a failed request by itself, but gives up on an answer that breaks off. Then we go on at its offset.
async function read(url, live) {
  let count = 0, offset = "-1", closed = false;
  while (!closed) {
    const response = await stream({ url, offset, live, backoffOptions, sseResilience: { logWarnings: false } });
    response.closed.catch(() => {});
    await new Promise((resolve) => {
      response.subscribeJson((batch) => {
        for (const message of batch.items) {
          if (message.n !== count++) fail(`${url}: message ${count - 1} is ${message.n}`);
        }
        ({ offset, streamClosed: closed } = batch);
        if (closed) resolve();
      });
      response.closed.then(() => setTimeout(resolve, 100), resolve);
    });
    response.cancel();
  }
  return count;
}

function fail(text) {
  console.error(text);
  process.exit(1);
}

const counts = await Promise.all(Array.from({ length: Number(streams) }, async (_, i) => {
  const url = (n) => `${servers[n % servers.length]}/v1/stream/js/${i}`;
  const handle = await DurableStream.create({ url: url(i), contentType: "application/json", backoffOptions });
  const [written, ...seen] = await Promise.all([write(handle), read(url(i + 1), "long-poll"), read(url(i + 2), "sse")]);
  assert.deepEqual(seen, [written, written], url(i));
  return written;
}));
console.log(`${streams} streams, ${counts.reduce((a, b) => a + b)} messages, each read twice`);
