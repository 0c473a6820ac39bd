// Reads the topic t in the way that its argument names. resets_test.go restores the server meanwhile.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { Client, op, type Reset, type ServerError, type StoredRecord } from "ayder";

const client = new Client(process.env.AYDER_SERVER ?? "", { token: "dev", timeoutMs: 120_000, retryForMs: 120_000 });
const input = createInterface(process.stdin)[Symbol.asyncIterator]();
const onReset = (reset: Reset) => console.log(`got ${reset.reason} ${reset.from} ${reset.to}`);
const refused = (error: ServerError) => console.log("got", error.code);
const mode = process.argv[2];

async function show(records: AsyncIterable<StoredRecord>): Promise<StoredRecord | undefined> {
  let last: StoredRecord | undefined;
  for await (last of records) {
    console.log("got", last.text);
    if (last.text === "wait") await input.next();
  }
  return last;
}

if (mode === "follow") {
  await show(client.follow("t", { onReset }));
} else if (mode === "saved") {
  const following = client.follow("t");
  const cursor = (await following.next()).value?.cursor;
  await following.return();
  console.log("got cursor");
  await input.next();
  await show(client.follow("t", { cursor, onReset })).catch(refused);
  await show(client.follow("t", { cursor })).catch(refused);
} else if (mode !== "late") {
  await show(client.consume("t", "g", { sessionMs: 300_000, autoCommit: mode === "group", onReset }));
} else {
  const following = client.follow("t");
  const followed = (await following.next()).value;
  await following.return();
  const records = client.consume("t", "g", { sessionMs: 300_000, autoCommit: false, untilEnd: true, onReset });
  const last = await show(records);
  assert.ok(last && followed);
  const next = { partition: 0, offset: last.offset + 1n, history: last.history };
  console.log("got", (await client.checkOffset("t", next)) ?? "valid");
  await input.next();
  await records.commit().catch(refused);
  await client.atomic([op.commit("g", last)]).catch(refused);
  await client.atomic([op.commit("g", followed)]).catch(refused);
  const reset = await client.checkOffset("t", next);
  if (reset) onReset(reset);
}
