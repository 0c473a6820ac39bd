// Prints the records of a pattern, and waits for a line at one that says so. fleet_test.go changes the topics.
import { once } from "node:events";
import { Client } from "ayder";

const token = process.env.AYDER_TOKEN;
const client = new Client(process.env.AYDER_SERVER ?? "", { token, timeoutMs: 120_000, retryForMs: 120_000 });
const untilEnd = "UNTIL_END" in process.env;
for await (const record of client.consume({ pattern: "*" }, "g", { sessionMs: 1500, untilEnd })) {
  console.log("got", record.text);
  if (record.text === "wait") await once(process.stdin, "data");
}
