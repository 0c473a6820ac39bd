// Writes each line of the input with the TypeScript client's default settings, and prints its offset.
import { createInterface } from "node:readline";
import { Client } from "ayder";

const [servers, topic] = process.argv.slice(2);
const client = new Client(servers, { token: "dev" });
for await (const line of createInterface({ input: process.stdin })) {
  console.log(String((await client.produce(topic, line)).offset));
}
