import { onAbort, sleep } from "./abort.js";
import { hasCode, Reject } from "./errors.js";
import { cleanupMs, pathOf, pollMs, type Query, type Transport } from "./transport.js";
import { type Abortable, type Job, toRecord, type WireRecord } from "./values.js";

const reasonLengthMax = 256;
/** A worker that is stopping waits this long for jobs on their way, which would use up a lease and an attempt. */
const takeGraceMs = 250;

/** Runs a job. The signal is aborted when the worker stops, or the job is no longer this worker's. */
export type Handler = (job: Job, signal: AbortSignal) => unknown;

export interface WorkOptions extends Abortable {
  /** How many jobs run at once. The default is 1. */
  concurrency?: number;
  /** How long a worker that has died keeps its jobs. The default is 30 seconds. */
  leaseMs?: number;
  /** Is told of each failed attempt. The default writes to the console. */
  onError?: (error: unknown, job: Job) => void;
}

interface Taken {
  messages: (WireRecord & { attempt: number; receipt: string })[];
}

function logFailure(error: unknown, job: Job): void {
  console.error(`job ${job.topic}/${job.partition}/${job.offset} has failed in attempt ${job.attempt}:`, error);
}

/** A worker of a queue group. */
export class Worker {
  readonly #stop = new AbortController();
  readonly #takes = new Set<Promise<Taken>>();
  readonly #leaseMs: number;

  constructor(
    readonly transport: Transport,
    readonly topic: string,
    readonly group: string,
    readonly handler: Handler,
    readonly options: WorkOptions,
  ) {
    this.#leaseMs = options.leaseMs ?? 30_000;
  }

  async run(): Promise<void> {
    const { concurrency = 1, signal } = this.options;
    if (!(concurrency >= 1)) throw new RangeError("concurrency must be at least 1");
    const forget = onAbort(signal, () => this.#stop.abort(signal?.reason));
    const slot = () => this.#takeJobs().catch((error) => this.#stop.abort(error));
    await Promise.all(Array.from({ length: concurrency }, slot));
    forget();
    if (this.#stop.signal.reason !== signal?.reason) throw this.#stop.signal.reason;
  }

  async #takeJobs(): Promise<void> {
    const query = { wait_ms: pollMs, lease_ms: this.#leaseMs };
    while (!this.#stop.signal.aborted) {
      const take = this.#outlast(takeGraceMs, (limit) => this.#post<Taken>("take", query, limit, pollMs));
      this.#takes.add(take);
      for (const wire of (await take.finally(() => this.#takes.delete(take))).messages) {
        const { attempt, receipt } = wire;
        await this.#handle(Object.assign(toRecord(this.topic, wire), { attempt, group: this.group, receipt }), receipt);
      }
    }
  }

  async #handle(job: Job, receipt: string): Promise<void> {
    const running = new AbortController();
    const renewal = new AbortController();
    const forget = onAbort(this.#stop.signal, () => running.abort(this.#stop.signal.reason));
    void this.#renew(receipt, running, renewal.signal);
    let verdict = "ack";
    let reason: string | undefined;
    try {
      running.signal.throwIfAborted();
      await this.handler(job, running.signal);
    } catch (error) {
      if (error instanceof Reject) [verdict, reason] = ["reject", error.message];
      else if (running.signal.aborted) verdict = "release";
      else [verdict, reason] = ["nack", String(error)];
      if (verdict === "nack") (this.options.onError ?? logFailure)(error, job);
    } finally {
      forget();
      renewal.abort();
    }
    await this.#settle(verdict, { receipt, reason: reason?.slice(0, reasonLengthMax) || undefined });
  }

  async #renew(receipt: string, running: AbortController, signal: AbortSignal): Promise<void> {
    while (await sleep(this.#leaseMs / 3, signal)) {
      try {
        await this.#post("extend", { receipt, lease_ms: this.#leaseMs }, signal);
      } catch (error) {
        // After any other error a late renewal still counts, unless the job has been handed out again.
        if (hasCode(error, "stale_receipt")) return running.abort(error);
      }
    }
  }

  async #settle(verdict: string, query: Query): Promise<void> {
    // A take that is still open could get the job again.
    if (verdict === "release" && this.#stop.signal.aborted) await Promise.allSettled(this.#takes);
    try {
      await this.#outlast(cleanupMs, (limit) => this.#post(verdict, query, limit));
    } catch (error) {
      if (!hasCode(error, "stale_receipt")) throw error; // That is also what a repeated verdict gets.
    }
  }

  /** Makes a call that may go on for some time after the worker has been stopped. */
  async #outlast<T>(ms: number, call: (limit: AbortSignal) => Promise<T>): Promise<T> {
    const limit = new AbortController();
    const forget = onAbort(this.#stop.signal, () => void sleep(ms, limit.signal).then(() => limit.abort()));
    try {
      return await call(limit.signal);
    } finally {
      forget();
      limit.abort();
    }
  }

  #post<T>(verb: string, query: Query, signal: AbortSignal, waitMs = 0): Promise<T> {
    const path = pathOf(["broker", "queues", this.topic, this.group, verb], query);
    return this.transport.do({ method: "POST", path, waitMs, signal });
  }
}
