// Runs against the server of test/clients/sql_test.go, where a word in a statement chooses a fault.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, SQLError, type SQLParam, TruncatedError, UncertainError } from "ayder";

const { AYDER_SERVER = "" } = process.env;
const options = { token: "dev", timeoutMs: 120_000, retryForMs: 120_000, onWarning() {} };
const client = new Client(AYDER_SERVER, options);

test("no number is rounded", async () => {
  const before = new Date("2024-03-10T09:30+01:00");
  const { columns, rows, stats } = await client.sql("SELECT id, price FROM sales WHERE at < $1", [before]);
  assert.deepEqual(rows, [{ id: 9007199254740993n, price: "1234567890.123456789012" }]);
  assert.deepEqual([columns, stats.scanned, stats.matched], [["id", "price"], 2, 1]);
  assert.equal(JSON.stringify(rows), '[{"id":"9007199254740993","price":"1234567890.123456789012"}]');
  assert.deepEqual(
    (await client.sql("SELECT id FROM sales WHERE price = $1", [String(rows[0]?.price)])).rows.length,
    1,
  );
  await client.produce("nested", '{"a":[-9007199254740993,1.50e3,1e999]}');
  const nested = (await client.sql("SELECT a FROM nested")).rows;
  assert.deepEqual(nested, [{ a: [-9007199254740993n, 1500, "1e999"] }]);
  assert.equal(JSON.stringify(nested), '[{"a":["-9007199254740993",1500,"1e999"]}]');
});

test("parameters come back as they were", async () => {
  for (const v of [2n ** 70n, 0.1 + 0.2, 1e-7, 2 ** 53 - 1, '\\":12345678901234567890', true, null]) {
    assert.deepEqual((await client.sql("SELECT $1 AS v FROM sales", [v])).rows[0], { v });
  }
  for (const v of [Number.NaN, new Date("never"), undefined, {}]) {
    await assert.rejects(client.sql("SELECT $1 FROM sales", [v as SQLParam]), /the parameter \$1/);
  }
});

test("warnings are reported", async () => {
  const told: string[] = [];
  const warned = new Client(AYDER_SERVER, { ...options, onWarning: (message) => told.push(message) });
  const { warnings, stats } = await warned.sql("SELECT prize FROM sales");
  assert.deepEqual([told, stats.missing], [[`SQL: ${warnings[0]}`], { prize: 2 }]);
});

test("errors say where and why", async () => {
  const error = await client.sql("SELECT id\nFROM sails").catch((e) => e);
  assert.ok(error instanceof SQLError);
  assert.deepEqual([error.code, error.line, error.column], ["unknown_topic", 2, 6]);
  await assert.rejects(client.sql("SELECT id FROM sales", [], { timeLimitMs: 0 }), RangeError);
  await assert.rejects(client.sql("SELECT old_server FROM sales"), /needs a server of version 0.8.0 or newer/);
});

test("a truncated result is an error unless it is allowed", async () => {
  for (const word of ["cut_short", "breaks_off", "cut_short AS by_old"]) {
    const error = await client.sql(`SELECT ${word} FROM sales`).catch((e) => e);
    assert.ok(error instanceof TruncatedError);
    assert.equal(error.result.truncatedBy, "time");
    assert.match(error.message, /time limit.*set allowTruncated$/);
  }
  const result = await client.sql("SELECT cut_short FROM sales", [], { timeLimitMs: 60_000, allowTruncated: true });
  assert.deepEqual([result.rows, result.truncatedBy, result.warnings.length], [[{ ms: 60_000 }], "time", 1]);
});

test("the time limit outlasts the timeout", async () => {
  const hasty = new Client(AYDER_SERVER, { ...options, timeoutMs: 500, retryForMs: 20_000 });
  assert.equal((await hasty.sql("SELECT id AS slow FROM sales")).rows.length, 2);
});

test("only queries are repeated", async () => {
  assert.equal((await client.sql("-- lost\n/* once */ select id FROM sales")).rows.length, 2);
  const made = await client.sql("CREATE PIPELINE p INTO big AS SELECT id FROM sales WHERE price > $1", [1]);
  assert.equal(made.pipeline, "p");
  await assert.rejects(client.sql("/* /*/ SELECT */ lost */ DROP PIPELINE p"), UncertainError);
  await assert.rejects(client.sql("DROP PIPELINE p"), { code: "unknown_pipeline" });
});
