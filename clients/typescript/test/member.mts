// The TypeScript part of test/clients/kills_test.go, which explains the arguments and judges the output.
import { finished } from "node:stream/promises";
import { Client, type StoredRecord } from "ayder";

const [way = "", server = "", topic = ""] = process.argv.slice(2);
const shown = (data: Uint8Array | null) => (data === null ? "none" : `x${Buffer.from(data).toString("hex")}`);

function describe(record: StoredRecord): string {
  if (way !== "fields") return `${record.partition} ${record.offset}\n`;
  const headers = Object.entries(record.headers).map(([name, value]) => ` ${name}=${shown(value)}`);
  return `got ${record.offset} ${record.tsMs} ${shown(record.key)} ${shown(record.value)}${headers.sort().join("")}\n`;
}

async function handle(records: StoredRecord[]): Promise<void> {
  if (records.some((record) => record.text === "stuck")) {
    console.error("stuck");
    await finished(process.stdin.resume());
  }
  process.stdout.write(records.map(describe).join(""));
}

const group = `of-${topic}`;
const options = { member: "m", sessionMs: 300_000 };
const client = new Client(server, { token: "dev", timeoutMs: options.sessionMs });
if (way === "batches") {
  for await (const batch of client.batches(topic, group, { ...options, size: 5, waitMs: 10 })) await handle(batch);
} else {
  const records = client.consume(topic, group, { ...options, commitEachPage: way === "pages" });
  for await (const record of records) await handle([record]);
}
