// A page that shows a topic's messages as they arrive. It reads from Ayder directly, and never sees the token.
//
//   node live.mts
//   curl -u :dev localhost:1109/broker/topics/news/produce -d 'hello'
import { createServer } from "node:http";
import { Client } from "ayder";

const { AYDER_SERVER = "http://127.0.0.1:1109", AYDER_TOKEN = "dev", PORT = "3000" } = process.env;
const client = new Client(AYDER_SERVER, { token: AYDER_TOKEN });

const page = (url: string) => `<!doctype html>
<meta charset="utf-8"><title>News</title>
<ul></ul>
<script type="module">
  // EventSource reconnects by itself, and goes on after the last message that it has seen.
  const events = new EventSource(${JSON.stringify(url)});
  events.onmessage = ({ data }) => {
    const item = document.createElement("li");
    item.textContent = JSON.parse(data).value;
    document.querySelector("ul").append(item);
  };
  // It gives up if it is refused, as when the ticket has expired.
  events.onerror = () => events.readyState === EventSource.CLOSED && setTimeout(() => location.reload(), 5000);
</script>`;

await client.request("POST", "/broker/topics", { name: "news" }, { idempotent: true });

createServer(async (_request, response) => {
  try {
    // Check here who is asking. With "?key=ann" in the URL, the ticket would show only that key's messages.
    const terms = { url: "/broker/consume/news/page", ttl_ms: 3_600_000 };
    const ticket = await client.request<{ url: string }>("POST", "/broker/tickets", terms, { idempotent: true });
    response.writeHead(200, { "Content-Type": "text/html" }).end(page(AYDER_SERVER.split(",")[0] + ticket.url));
  } catch (error) {
    console.error(error);
    response.writeHead(502).end();
  }
}).listen(Number(PORT), "127.0.0.1", () => console.log(`open http://127.0.0.1:${PORT}`));
