// Runs the scenarios that the pipelining policies of all three libraries share. It runs as a part of client.test.mts.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

test("the pipelining policy follows the shared scenarios", async () => {
  const { Pipelining } = await import(new URL("pipelining.js", import.meta.resolve("ayder")).href);
  const text = readFileSync(`${process.env.AYDER_SRC}/client/testdata/pipelining.txt`, "utf8");
  let policy = new Pipelining(1, 1, 1);
  for (const [index, line] of text.split("\n").entries()) {
    const [step, ...words] = line.split(" ");
    const numbers = words.map(Number);
    const where = `line ${index + 1}: ${line}`;
    if (step === "new") policy = new Pipelining(numbers[0], 1000, numbers[1]);
    else if (step === "sent") policy.sent(numbers[0]);
    else if (step === "measured") policy.measured(numbers[0], words[1] === "oldest");
    else if (step === "stored") policy.stored(numbers[0]);
    else if (step === "failed") policy.failed();
    else if (step === "limit") assert.equal(policy.limit, numbers.at(-1), where);
    else if (step === "stall") assert.equal(policy.stallAfterMs, numbers.at(-1), where);
    else if (step === "delay") assert.equal(policy.delayMs(...numbers.slice(0, 4)), numbers.at(-1), where);
    else assert.ok(step === "" || step === "#", `unknown step in ${where}`);
  }
});
