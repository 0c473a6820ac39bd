// An agent's answer that survives a reload. It is written to a durable stream, which the page reads from the start.
//
//   node answer.mts
//
// You stand in for the model: each line that you type is a piece of the answer, and Ctrl-D ends it.
import { randomUUID } from "node:crypto";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { Client } from "ayder";

const { AYDER_SERVER = "http://127.0.0.1:1109", AYDER_TOKEN = "dev", PORT = "3000" } = process.env;
const client = new Client(AYDER_SERVER, { token: AYDER_TOKEN });
const stream = `/v1/stream/answers/${randomUUID()}`;

const page = (url: string) => `<!doctype html>
<meta charset="utf-8"><title>Answer</title>
<p aria-busy="true"></p>
<script type="module">
  const answer = document.querySelector("p");
  const url = ${JSON.stringify(url)};
  for (let offset = "-1"; answer.ariaBusy === "true"; ) {
    try {
      const response = await fetch(url + "&live=long-poll&offset=" + offset, { cache: "no-store" });
      if (!response.ok) throw new Error(await response.text());
      if (response.status === 200) answer.append((await response.json()).join(""));
      offset = response.headers.get("Stream-Next-Offset");
      answer.ariaBusy = String(!response.headers.has("Stream-Closed"));
    } catch (error) {
      console.warn(error);
      await new Promise((resolve) => setTimeout(resolve, 1000));
    }
  }
</script>`;

function write(method: string, headers: Record<string, string>, pieces?: string[]): Promise<unknown> {
  const options = { headers: { "Content-Type": "application/json", ...headers }, idempotent: true };
  return client.request(method, stream, pieces, options);
}

await write("PUT", { "Stream-TTL": "86400" });

createServer(async (_request, response) => {
  try {
    // Check here who is asking. The ticket reads this one stream for an hour.
    const terms = { url: stream, ttl_ms: 3_600_000 };
    const ticket = await client.request<{ url: string }>("POST", "/broker/tickets", terms, { idempotent: true });
    response.writeHead(200, { "Content-Type": "text/html" }).end(page(AYDER_SERVER.split(",")[0] + ticket.url));
  } catch (error) {
    console.error(error);
    response.writeHead(502).end();
  }
}).listen(Number(PORT), "127.0.0.1", () => console.log(`open http://127.0.0.1:${PORT}`));

let sequence = 0; // Numbered pieces are stored once, however often they are sent.
for await (const line of createInterface({ input: process.stdin })) {
  await write("POST", { "Producer-Id": "agent", "Producer-Epoch": "0", "Producer-Seq": `${sequence++}` }, [`${line} `]);
}
await write("POST", { "Stream-Closed": "true" });
