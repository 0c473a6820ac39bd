// The TypeScript part of test/clients/scenario_test.go, which explains the commands and judges the output.
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, ServerError, type StoredRecord, UnavailableError } from "ayder";

const [servers = "", refusing = "", absent = "", topic = ""] = process.argv.slice(2);
const client = new Client(servers, { token: "dev", timeoutMs: 600_000, retryForMs: Infinity });
const end = new AbortController();
const { signal } = end;
let pauseMs = 0;
let stopped = false;

async function produce(): Promise<void> {
  let n = 0;
  for (; !stopped && !signal.aborted; n++) {
    const start = performance.now();
    await client.produce(topic, `${n}`, { key: `${n % 16}`, signal });
    pauseMs = Math.max(pauseMs, performance.now() - start);
    console.log(`produced ${n}`);
    await sleep(10);
  }
  console.log(`stopped ${n}`);
}

async function show(label: string, records: AsyncIterable<StoredRecord>): Promise<void> {
  for await (const record of records) console.log(label, record.text);
}

for (const server of [refusing, absent]) {
  await new Client(server, { retryForMs: 200 }).produce(topic, "x").catch((error) => {
    if (error instanceof ServerError) console.log("refused", error.code);
    if (error instanceof UnavailableError) console.log("unavailable", error.message);
  });
}

const join = (name: string) =>
  show(`consumed ${name}`, client.consume(topic, `of-${topic}`, { sessionMs: 120_000, signal }));
const tasks = [
  produce(),
  show("followed", client.follow(topic, { signal })),
  join("first"),
  client.work(topic, "workers", (job) => console.log("worked", job.text), { concurrency: 4, leaseMs: 1000, signal }),
];
for await (const command of createInterface({ input: process.stdin })) {
  if (command === "join") tasks.push(join("second"));
  if (command === "stop") stopped = true;
  if (command === "pause") {
    console.log(`pause ${Math.round(pauseMs)}`);
    pauseMs = 0;
  }
}
end.abort();
await Promise.all(tasks);
