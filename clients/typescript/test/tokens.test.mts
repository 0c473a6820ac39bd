// These need no server. client.test.mts runs them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type ClientOptions } from "ayder";

/** Makes a client of a server that accepts one token. */
function issued(options: ClientOptions) {
  const server = { valid: "a", sent: [] as string[], warnings: [] as string[] };
  const client = new Client("localhost", {
    timeoutMs: 120_000,
    retryForMs: 0,
    onWarning: (message) => server.warnings.push(message),
    fetch: async (_, init) => {
      const token = new Headers(init?.headers).get("Authorization")?.slice("Bearer ".length) ?? "";
      server.sent.push(token);
      return Response.json({}, { status: token === server.valid ? 200 : 401 });
    },
    ...options,
  });
  return { client, server, write: () => client.request("POST", "/"), sent: () => server.sent.splice(0).join(" ") };
}

function giving(...tokens: (string | Promise<string>)[]): () => string | Promise<string> {
  return () => tokens.shift() ?? "";
}

test("a refused token is replaced once", async () => {
  const { server, write, sent } = issued({ getToken: giving("a\n", "b", "b", "x", "y") });
  await Promise.all([write(), write()]);
  server.valid = "b";
  await Promise.all([write(), write()]);
  assert.equal(sent(), "a a a a b b");
  server.valid = "c";
  for (const tokens of ["b", "b x"]) {
    await assert.rejects(write(), { status: 401 });
    assert.equal(sent(), tokens);
  }
});

test("the last token outlasts a function that fails or hangs", async (t) => {
  let nowMs = Date.now();
  t.mock.method(Date, "now", () => nowMs);
  let end = (_: string) => {};
  const hanging = new Promise<string>((resolve) => {
    end = resolve;
  });
  const { server, write, sent } = issued({ getToken: giving("a", "", hanging, "b") });
  for (let minute = 0; minute < 3; minute++, nowMs += 60_000) await write();
  assert.match(server.warnings.join(), /^going on with the last token: .* empty/);
  server.valid = "b";
  await write();
  end("late");
  await write();
  assert.equal(sent(), "a a a a b b");
});

test("without a token calls are retried, and not sent", async () => {
  const failure = { name: "UnavailableError", message: /^cannot get a token/ };
  const { client, write, sent } = issued({ getToken: giving() });
  await assert.rejects(write(), failure);
  await assert.rejects(client.watch("n").next(), failure);
  await assert.rejects(issued({ getToken: () => new Promise(() => {}), timeoutMs: 1 }).write(), failure);
  assert.equal(sent(), "");
  const patient = issued({ getToken: giving("", "x", "", "a"), retryForMs: 120_000 });
  await patient.write();
  assert.equal(patient.sent(), "x a");
});
