// Makes the increments that increment_test.go asks for.
import { createInterface } from "node:readline";
import { Client } from "ayder";

const client = new Client(process.env.AYDER_SERVER ?? "", { token: "dev", timeoutMs: 120_000, retryForMs: 120_000 });
for await (const line of createInterface(process.stdin)) {
  const [key = "", by = "", seconds, idempotencyKey] = line.split(",");
  const options = { ttlMs: 1000 * Number(seconds) || undefined, idempotencyKey };
  console.log(`result ${await client.increment("n", key, BigInt(by), options).catch((error) => error.message)}`);
}
