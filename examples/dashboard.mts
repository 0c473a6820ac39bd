// A dashboard that loads a table and then follows its changes. The table is a compacted topic, which a pipeline keeps:
//
//   ayder topic create orders
//   ayder sql 'CREATE PIPELINE totals INTO customer_totals AS
//     SELECT customer AS _key, count(*) AS orders, sum(cents) AS cents FROM orders GROUP BY 1'
//   node dashboard.mts
//   curl -u :dev localhost:1109/broker/topics/orders/produce -d '{"customer":"ann","cents":250}'
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { Client } from "ayder";

const { AYDER_SERVER = "http://127.0.0.1:1109", AYDER_TOKEN = "dev", PORT = "3000" } = process.env;
const client = new Client(AYDER_SERVER, { token: AYDER_TOKEN });

const page = `<!doctype html>
<meta charset="utf-8"><title>Customers</title>
<table aria-busy="true"><thead><tr><th>Customer<th>Orders<th>Cents<tbody></table>
<script type="module">
  import { Client } from "/ayder/index.js";

  const client = new Client(${JSON.stringify(AYDER_SERVER)});
  const table = document.querySelector("table");
  const awayMsMax = 3600_000; // It is above a ticket's time, and below the topic's tombstone_ms.

  // It ends if the rows cannot be brought up to date any more.
  async function mirror() {
    const rows = new Map(), body = document.createElement("tbody");
    let ticketAt = Date.now();
    async function getTicket(signal) {
      if (Date.now() - ticketAt > awayMsMax) return null; // A tombstone may have come and gone.
      const response = await fetch("/ticket", { method: "POST", signal });
      if (!response.ok) throw new Error(response.statusText);
      ticketAt = Date.now();
      return response.text();
    }
    function onSynced() {
      table.tBodies[0].replaceWith(body);
      table.ariaBusy = "false";
    }
    function onReset({ reason }) {
      throw new Error(reason); // A restore may have taken rows back.
    }
    for await (const record of client.follow("customer_totals", { getTicket, onSynced, onReset })) {
      const key = record.keyText, totals = record.json();
      if (totals === null) {
        rows.get(key)?.remove();
        rows.delete(key);
        continue;
      }
      if (!rows.has(key)) rows.set(key, body.insertRow());
      rows.get(key).replaceChildren();
      for (const value of [key, totals.orders, totals.cents]) rows.get(key).insertCell().textContent = value;
    }
  }

  for (;;) {
    await mirror().catch(console.warn);
    table.ariaBusy = "true";
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
</script>`;

async function ticket(): Promise<string> {
  const terms = { url: "/broker/consume/customer_totals/page?offset=earliest&synced=true", end_streams: true };
  return (await client.request<{ url: string }>("POST", "/broker/tickets", terms, { idempotent: true })).url;
}

async function answer(path: string): Promise<[status: number, type: string, body: string]> {
  if (path === "/") return [200, "text/html", page];
  if (path === "/ticket") return [200, "text/plain", await ticket()]; // Check your login session first.
  const file = /^\/ayder\/(\w+\.js)$/.exec(path)?.[1]; // A bundler would put the library into the page.
  if (!file) return [404, "text/plain", "not found"];
  return [200, "text/javascript", await readFile(new URL(file, import.meta.resolve("ayder")), "utf8")];
}

createServer(async (request, response) => {
  try {
    const [status, type, body] = await answer(request.url ?? "/");
    response.writeHead(status, { "Content-Type": type }).end(body);
  } catch (error) {
    console.error(error);
    response.writeHead(502).end();
  }
}).listen(Number(PORT), "127.0.0.1", () => console.log(`open http://127.0.0.1:${PORT}/`));
