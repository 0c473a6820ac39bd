// Copies one topic to another. A batch is committed only when its copies are stored, so after a failure or a kill the
// next run repeats it.
//
//   node relay.mts FROM TO
import { Client } from "ayder";

const [from, to] = process.argv.slice(2);
if (!from || !to) throw new Error("usage: node relay.mts FROM TO");
const { AYDER_SERVER = "http://127.0.0.1:1109", AYDER_TOKEN = "dev" } = process.env;
const client = new Client(AYDER_SERVER, { token: AYDER_TOKEN });
const stop = new AbortController();
process.once("SIGINT", () => stop.abort()); // The current batch is finished first.

const producer = client.producer(to);
for await (const batch of client.batches(from, "relay", { size: 500, waitMs: 10, signal: stop.signal })) {
  for (const { value, key, headers } of batch) await producer.send(value, { key, headers });
  await producer.flush();
}
