// Produces, reads, works and watches with the token in a file. tokens_test.go replaces that meanwhile.
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { Client, type StoredRecord } from "ayder";

const getToken = () => readFile(process.argv[2] ?? "", "utf8");
const client = new Client(process.env.AYDER_SERVER ?? "", { getToken, timeoutMs: 120_000, retryForMs: 120_000 });

async function show(name: string, records: AsyncIterable<StoredRecord>): Promise<void> {
  for await (const record of records) console.log(name, record.text);
}

async function watch(): Promise<void> {
  for await (const change of client.watch("n")) console.log("watch", change.kind);
}

void show("member", client.consume("t", "g", { sessionMs: 300_000 }));
void show("follow", client.follow("t"));
void client.work("t", "q", (job) => console.log("job", job.text), { leaseMs: 300_000 });
void watch();

const producer = client.producer("t", { batchBytes: 100 });
let sent = 0;
for await (const line of createInterface(process.stdin)) {
  for (let i = 0; i < Number(line); i++) await producer.send(String(sent++));
  await client.put("n", "k", line);
}
