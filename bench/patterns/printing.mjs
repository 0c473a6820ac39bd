// The TypeScript member of new_topics.py. clients/install.sh builds the library.
import { Client } from "../../clients/typescript/dist/index.js";

const client = new Client(`http://${process.argv[2]}`, { token: "dev" });
for await (const record of client.consume({ pattern: "t.*" }, "typescript", { start: "latest" })) {
  console.log(record.text);
}
