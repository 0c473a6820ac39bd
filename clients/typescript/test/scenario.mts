// The TypeScript part of test/clients/scenario_test.go, which explains the commands and judges the output.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, op, ServerError, type StoredRecord, UnavailableError } from "ayder";

const numberOf = (record: StoredRecord) => record.text.split(" ")[0];

/** Each of these runs in a process of its own, on a topic that is filled already. */
function steps(server: string, topic: string): Record<string, () => Promise<void>> {
  const token = process.env.AYDER_TOKEN;
  const client = new Client(server, { token });
  const group = `of-${topic}`;
  const handleAll = async (sessionMs?: number, spinMs = 0, start?: "latest") => {
    for await (const record of client.consume(topic, group, { sessionMs, start, untilEnd: true })) {
      for (const end = performance.now() + spinMs; performance.now() < end;);
      console.log("handled", numberOf(record));
    }
  };
  return {
    async sink() {
      let writes = 0;
      const store = async () => {
        for await (const batch of client.batches(topic, group, { size: 5, waitMs: 60_000, untilEnd: true })) {
          console.log(++writes === 2 ? "failed" : "stored", ...batch.map(numberOf));
          if (writes === 2) throw new Error("the database is down");
        }
      };
      await store().catch(store);
    },
    compute: () => handleAll(1000, 250),
    slow: () => handleAll(1000),
    async limited() {
      const stop = new AbortController();
      void once(process.stdin.resume(), "end").then(() => stop.abort());
      const handle = (job: StoredRecord) => console.log("worked", numberOf(job));
      const hasty = new Client(server, { token, retryForMs: 500 });
      await hasty.work(topic, "workers", handle, { concurrency: 16, signal: stop.signal });
    },
    async atomic() {
      for (let more = true; more;) {
        more = false;
        for await (const record of client.consume(topic, group, { untilEnd: true })) {
          await client.atomic([op.commit(group, record)]);
          console.log("booked", numberOf(record));
          more = true;
          break;
        }
      }
    },
    async pattern() {
      const [added, pattern] = [`${topic}.new`, `${topic}*,-*.dlq`];
      const fill = async (...values: string[]) => {
        await client.createTopic(added, { partitions: 1 });
        for (const value of values) await client.produce(added, value);
      };
      const consumer = client.consume({ pattern }, group, { autoCommit: false });
      for await (const { text } of consumer) {
        console.log("handled", text);
        if (text === "1") await fill("2", "3");
        if (text === "3") {
          const headers = { Authorization: "Bearer dev" };
          await fetch(`${server}/broker/topics/${added}`, { method: "DELETE", headers });
          await fill("4");
        }
        if (text === "4") {
          await consumer.commit();
          break;
        }
      }
      await fill("5");
      for await (const { text } of client.consume({ pattern }, group, { untilEnd: true })) console.log("handled", text);
    },
    async latest() {
      await handleAll(undefined, 0, "latest");
      for (const value of ["3", "4"]) await client.produce(topic, value);
      const consumer = client.consume(topic, group, { start: "latest", autoCommit: false, member: "named" });
      for await (const record of consumer) {
        console.log("handled", numberOf(record));
        await consumer.commit();
        break;
      }
      await handleAll();
    },
  };
}

if (process.argv[2] === "step") {
  const [name = "", server = "", topic = ""] = process.argv.slice(3);
  await (steps(server, topic)[name] ?? (() => Promise.reject(new Error(`no step ${name}`))))();
} else {
  await failovers(process.argv.slice(2));
}

async function failovers([servers = "", refusing = "", absent = "", topic = ""]: string[]): Promise<void> {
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
}
