// A page on which each user sees their own events, and those for all. It reads from Ayder directly, never sees the
// token, and stays live when the server restarts.
//
//   node live.mts
//   curl -u :dev 'localhost:1109/broker/topics/news/produce?key=user:ann' -d 'hello, Ann'
//   curl -u :dev 'localhost:1109/broker/topics/news/produce?key=all' -d 'hello, everybody'
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { Client } from "ayder";

const { AYDER_SERVER = "http://127.0.0.1:1109", AYDER_TOKEN = "dev", PORT = "3000" } = process.env;
// Browsers may reach Ayder at another address, such as a balancer with HTTP/2.
const { PUBLIC_SERVER = AYDER_SERVER, TICKET_MS = "600000" } = process.env;
const client = new Client(AYDER_SERVER, { token: AYDER_TOKEN });

const page = `<!doctype html>
<meta charset="utf-8"><title>News</title>
<ul></ul><p role="alert"></p>
<script type="module">
  import { Client } from "/ayder/index.js";

  async function getTicket(signal) {
    const response = await fetch("/ticket" + location.search, { method: "POST", signal });
    if (response.status === 401) return null;
    if (!response.ok) throw new Error(response.statusText);
    return response.text();
  }

  const notice = document.querySelector("p");
  try {
    for await (const record of new Client(${JSON.stringify(PUBLIC_SERVER)}).follow("news", { getTicket })) {
      document.querySelector("ul").appendChild(document.createElement("li")).textContent = record.text;
    }
    notice.textContent = "You are logged out.";
  } catch (error) {
    notice.textContent = "Please reload the page: " + error.message;
  }
</script>`;

async function ticketFor(user: string): Promise<string> {
  const keys = `any_key=all&any_key=${encodeURIComponent(`user:${user}`)}`;
  const terms = { url: `/broker/consume/news/page?${keys}`, ttl_ms: Number(TICKET_MS), end_streams: true };
  return (await client.request<{ url: string }>("POST", "/broker/tickets", terms, { idempotent: true })).url;
}

async function answer(url: URL): Promise<[status: number, type: string, body: string]> {
  if (url.pathname === "/") return [200, "text/html", page];
  if (url.pathname === "/ticket") {
    const user = url.searchParams.get("user"); // Take it from your login session instead: anybody can claim this.
    return user ? [200, "text/plain", await ticketFor(user)] : [401, "text/plain", "log in first"];
  }
  const file = /^\/ayder\/(\w+\.js)$/.exec(url.pathname)?.[1]; // A bundler would put the library into the page.
  if (!file) return [404, "text/plain", "not found"];
  return [200, "text/javascript", await readFile(new URL(file, import.meta.resolve("ayder")), "utf8")];
}

createServer(async (request, response) => {
  try {
    const [status, type, body] = await answer(new URL(request.url ?? "/", "http://localhost"));
    response.writeHead(status, { "Content-Type": type }).end(body);
  } catch (error) {
    console.error(error);
    response.writeHead(502).end();
  }
}).listen(Number(PORT), "127.0.0.1", () => console.log(`open http://127.0.0.1:${PORT}/?user=ann`));
