// Posts each message of a topic to a URL, eight at a time. After a failure or a kill, the next run repeats what was not
// done.
//
//   node pool.mts TOPIC URL
import { Client, type StoredRecord } from "ayder";

const [topic, url = ""] = process.argv.slice(2);
if (!topic || !url) throw new Error("usage: node pool.mts TOPIC URL");
const { AYDER_SERVER = "http://127.0.0.1:1109", AYDER_TOKEN = "dev" } = process.env;
const client = new Client(AYDER_SERVER, { token: AYDER_TOKEN });
const stop = new AbortController();
process.once("SIGINT", () => stop.abort());

async function post(record: StoredRecord): Promise<void> {
  const body = record.value?.slice();
  const response = await fetch(url, { method: "POST", body, redirect: "manual", signal: AbortSignal.timeout(20_000) });
  await response.arrayBuffer();
  if (!response.ok) throw new Error(`${url} says ${response.status}`);
}

const consumer = client.consume(topic, "pool", { autoDone: false, signal: stop.signal });
const running = new Set<Promise<unknown>>();
// The loop ends at Ctrl-C, or throws the error that `fail` is given.
for await (const record of consumer) {
  const task: Promise<unknown> = post(record)
    .then(() => consumer.done(record), consumer.fail)
    .then(() => running.delete(task));
  if (running.add(task).size === 8) await Promise.race(running);
}
