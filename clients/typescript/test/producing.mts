// The TypeScript part of test/clients/producers_test.go, which explains the commands and judges the output.
import { createInterface } from "node:readline";
import { Client, type Failure, ServerError, StoppedError, type Submission, UncertainError } from "ayder";

const [servers = "", topic = "", mode] = process.argv.slice(2);
const client = new Client(servers, {
  getToken: () => "dev",
  waitForToken: true,
  retryForMs: 1000,
  onWarning: (text) => console.log("warning", text),
});
const producer = client.producer(topic, { batchBytes: 2000, onFailure: mode === "handler" ? takeBack : undefined });
const pending = new Map<number, Submission>();

function takeBack({ text, cause }: Failure): void {
  const certain = cause instanceof ServerError ? cause.code : "unsent";
  console.log("back", text.trim(), cause instanceof UncertainError ? "uncertain" : certain);
}

async function submit(n: number, size: number): Promise<void> {
  try {
    pending.set(n, await producer.submit(`${n}`.padEnd(size), { key: `${n % 16}` }));
  } catch {
    console.log("rejected", n);
  }
}

async function flush(): Promise<string> {
  const error: unknown = await producer.flush().catch((error) => error);
  if (error && !(error instanceof StoppedError)) return "failed";
  for (const [n, submission] of pending) {
    const at = await submission.wait().catch(() => undefined);
    if (at) console.log(`stored ${n} ${at.partition} ${at.offset}`);
  }
  pending.clear();
  if (!(error instanceof StoppedError)) return "ok";
  error.failures.forEach(takeBack);
  return "stopped";
}

for await (const line of createInterface(process.stdin)) {
  const [command, from, to] = line.split(" ");
  if (command === "send") for (let n = Number(from); n < Number(to); n++) await submit(n, 0);
  if (command === "huge") await submit(Number(from), 100_000);
  console.log(command === "flush" ? `flush ${await flush()}` : "sent");
}
await producer.close().catch((error) => {
  if (!(error instanceof StoppedError)) throw error;
});
