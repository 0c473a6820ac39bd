// Node loads this at its start. It has node:test expect a failure of each test that skips.txt lists.

const hangMs = 5000; // A listed test may wait for ever for the old behaviour.

if (process.argv[1]?.endsWith(".test.mjs")) {
  const { rejects } = require("node:assert");
  const { setTimeout } = require("node:timers/promises");
  const runner = require("node:test");
  const { test } = runner;
  const hang = () => setTimeout(hangMs).then(() => Promise.reject(new Error("it hangs")));
  runner.test = (name, ...rest) => {
    if (!process.env.OLDTESTS_SKIPS.split("\n").includes(name)) return test(name, ...rest);
    const body = rest.pop();
    return test(name, ...rest, (t) => rejects(async () => Promise.race([body(t), hang()]), "skips.txt is stale"));
  };
  require("node:module").syncBuiltinESMExports();
}
