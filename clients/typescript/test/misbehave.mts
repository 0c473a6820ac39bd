// The TypeScript part of test/clients/members_test.go, which explains the programs and judges the output.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type StoredRecord } from "ayder";

const [name = "", server = "", topic = ""] = process.argv.slice(2);
const client = new Client(server, { token: process.env.AYDER_TOKEN, timeoutMs: 300_000 });
const group = `of-${topic}`;
const lasting = { sessionMs: 300_000 };
const toEnd = { ...lasting, untilEnd: true };

function print(...records: StoredRecord[]): void {
  for (const { text } of records) console.log("done", text);
}

const programs: Record<string, () => Promise<void>> = {
  async throw() {
    const batches = client.batches(topic, group, { size: 5, waitMs: 60_000, ...toEnd });
    let count = 0;
    const loop = async () => {
      for await (const batch of batches) {
        if (++count === 2) throw new Error("the database is down");
        print(...batch);
      }
    };
    await loop().catch(loop);
  },
  async break() {
    const records = client.consume(topic, group, toEnd);
    for (let seen = 4; seen === 4;) {
      seen = 0;
      for await (const record of records) {
        if (++seen === 4) break;
        print(record);
      }
    }
  },
  async cancel() {
    const stop = new AbortController();
    for await (const record of client.consume(topic, group, { signal: stop.signal, ...lasting })) {
      print(record);
      if (record.offset === 4n) setTimeout(() => stop.abort(), 20);
    }
  },
  async pool() {
    const records = client.consume(topic, group, { autoDone: false, maxUnfinished: 5, ...lasting });
    const failure = new Error("no luck");
    let others = 0;
    const handle = async (record: StoredRecord) => {
      do await sleep(1);
      while (record.offset === 7n && others < 11);
      if (record.offset === 7n) throw failure;
      print(record);
      others++;
      return record;
    };
    const loop = async () => {
      for await (const record of records) handle(record).then(records.done, records.fail);
    };
    await assert.rejects(loop, failure);
  },
  async keep() {
    const records = client.consume(topic, group, { autoDone: false, handOverMs: 100, ...toEnd });
    const kept: StoredRecord[] = [];
    for await (const record of records) {
      if (kept.unshift(record) < 4) continue;
      print(...kept);
      records.done(kept.splice(0));
    }
  },
  async slow() {
    for await (const record of client.consume(topic, group, toEnd)) {
      if (record.offset === 1n) await sleep(2100);
      print(record);
    }
  },
  async buffered() {
    const stop = new AbortController();
    for await (const record of client.consume(topic, group, { signal: stop.signal, ...lasting })) {
      if (record.text === "end") stop.abort();
      else print(record);
    }
  },
  async backlog() {
    const quiet = `${topic}-quiet`;
    for await (const record of client.consume([topic, quiet], group, lasting)) {
      if (record.topic === quiet) break;
      if (record.offset === 1000n) await client.produce(quiet, "");
      await sleep(1);
      print(record);
    }
    console.log("quiet");
  },
};

await (programs[name] ?? (() => Promise.reject(new Error(`no program ${name}`))))();
