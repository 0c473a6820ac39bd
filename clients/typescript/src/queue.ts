import { onAbort, outlast, sleep } from "./abort.js";
import { explainOldServer, hasCode, OldServerError, Reject } from "./errors.js";
import { type Budget, cleanupMs, pathOf, pollMs, type Query, type Transport, warnEveryMs } from "./transport.js";
import { type Abortable, type Job, toRecord, type WireRecord, wrongType } from "./values.js";

const reasonLengthMax = 256;
/** A worker that is stopping waits this long for jobs on their way, which would use up a lease and an attempt. */
const takeGraceMs = 250;
/** An acknowledgement waits this long for another write of the server, or for the next job. */
const ackLingerMs = 100;
/** A group may be throttled by one of these all day, so it is told only once. */
const chosenLimits = ["paused", "max_in_flight"];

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
  messages: (WireRecord & { attempt: number; receipt: string; id: string })[];
  limited?: string;
}

/** The id is not enumerable, because programs compare and print jobs. One that a program sets itself is. */
function addId(job: Job, id: string): void {
  const set = (value: unknown) => Object.defineProperty(job, "id", { value, enumerable: true, writable: true });
  Object.defineProperty(job, "id", { get: () => id, set, configurable: true });
}

/** A job that this worker has, as far as it knows. */
interface Lease {
  job: Job;
  /** Its signal is the handler's. */
  running: AbortController;
  /** Before this, no other worker can have got the job. */
  until: number;
  /** The server has said that the job is no longer this worker's. */
  ended?: boolean;
}

function nameOf(job: Job): string {
  return `job ${job.topic}/${job.partition}/${job.offset}`;
}

function logFailure(error: unknown, job: Job): void {
  console.error(`${nameOf(job)} has failed in attempt ${job.attempt}:`, error);
}

/** A worker of a queue group. */
export class Worker {
  readonly #stop = new AbortController();
  readonly #takes = new Set<Promise<Taken>>();
  readonly #budget: Budget = {};
  readonly #leaseMs: number;
  /** The limits that it has warned of. */
  readonly #silentUntil = new Map<string, number>();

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
    // Every job would become a dead letter, or for a generator be done without having run.
    if (typeof this.handler !== "function" || /Generator/.test(this.handler.constructor.name)) {
      throw wrongType("the handler", "a plain or async function", this.handler);
    }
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
      const take = outlast(this.#stop.signal, takeGraceMs, (limit) => this.#post<Taken>("take", query, limit, pollMs));
      const { messages: taken, limited } = await this.#track(take);
      if (limited && taken.length === 0) this.#warnOfLimit(limited);
      for (let wire = taken.shift(); wire; wire = taken.shift()) {
        const { attempt, receipt } = wire;
        const job = Object.assign(toRecord(this.topic, wire), { attempt, group: this.group, receipt });
        // A stopped worker releases its jobs, so they keep their attempts.
        if (!wire.id) this.#stop.abort(new OldServerError("a job has no id"));
        addId(job, wire.id);
        taken.push(...(await this.#handle(job)));
      }
    }
  }

  #track(take: Promise<Taken>): Promise<Taken> {
    this.#takes.add(take);
    return take.finally(() => this.#takes.delete(take));
  }

  #warnOfLimit(limit: string): void {
    if (performance.now() < (this.#silentUntil.get(limit) ?? -Infinity)) return;
    this.#silentUntil.set(limit, chosenLimits.includes(limit) ? Infinity : performance.now() + warnEveryMs);
    const state = limit === "paused" ? "is paused" : `has reached its limit ${limit}`;
    this.transport.warn(`the queue group ${this.group} of ${this.topic} ${state}, so jobs may be held back`);
  }

  /** Returns the jobs that its acknowledgement has brought. */
  async #handle(job: Job): Promise<Taken["messages"]> {
    const { receipt } = job;
    const lease: Lease = { job, running: new AbortController(), until: performance.now() + this.#leaseMs };
    const renewal = new AbortController();
    void this.#renew(lease, renewal.signal); // It goes on while the verdict waits, as for a rate limit.
    try {
      const [verdict, reason] = await this.#runHandler(lease);
      return await this.#settle(lease, verdict, { receipt, reason: reason?.slice(0, reasonLengthMax) || undefined });
    } finally {
      renewal.abort(null);
    }
  }

  async #runHandler({ job, running }: Lease): Promise<[verdict: string, reason?: string]> {
    const forget = onAbort(this.#stop.signal, () => running.abort(this.#stop.signal.reason));
    try {
      running.signal.throwIfAborted();
      await this.handler(job, running.signal);
      return ["ack"];
    } catch (error) {
      if (error instanceof Reject) return ["reject", error.message];
      if (running.signal.aborted) return ["release"];
      (this.options.onError ?? logFailure)(error, job);
      return ["nack", String(error)];
    } finally {
      forget();
    }
  }

  async #renew(lease: Lease, signal: AbortSignal): Promise<void> {
    while (await sleep(this.#leaseMs / 3, signal)) {
      const sentAt = performance.now();
      try {
        await this.#post("extend", { receipt: lease.job.receipt, lease_ms: this.#leaseMs }, signal);
        lease.until = sentAt + this.#leaseMs;
      } catch (error) {
        // After any other error a late renewal still counts, unless the job has been handed out again.
        if (!hasCode(error, "stale_receipt")) continue;
        this.#end(lease, error);
        return lease.running.abort(error);
      }
    }
  }

  async #settle(lease: Lease, verdict: string, query: Query): Promise<Taken["messages"]> {
    // A take that is still open could get the job again.
    if (verdict === "release" && this.#stop.signal.aborted) await Promise.allSettled(this.#takes);
    try {
      return await outlast(this.#stop.signal, cleanupMs, (limit) => this.#tell(lease, verdict, query, limit));
    } catch (error) {
      if (hasCode(error, "stale_receipt")) {
        this.#end(lease, error);
        return [];
      }
      this.transport.warn(`the ${verdict} of ${nameOf(lease.job)} was not confirmed, so it may run again`, error);
      throw explainOldServer(error);
    }
  }

  /** Acknowledges a job with a take if it can, which saves the server a sync. */
  async #tell(lease: Lease, verdict: string, query: Query, signal: AbortSignal): Promise<Taken["messages"]> {
    if (verdict === "ack" && !this.#stop.signal.aborted) {
      const take = { ack: lease.job.receipt, wait_ms: ackLingerMs, linger_ms: ackLingerMs, lease_ms: this.#leaseMs };
      return (await this.#track(this.#post<Taken>("take", take, signal, ackLingerMs))).messages;
    }
    await this.#post(verdict, query, signal);
    return [];
  }

  /** A receipt is also stale once the job is finished: by an atomic write, or by a verdict whose response was lost. */
  #end(lease: Lease, error: unknown): void {
    if (!lease.ended && performance.now() > lease.until) {
      this.transport.warn(`the lease of ${nameOf(lease.job)} has run out, so it may run twice`, error);
    }
    lease.ended = true;
  }

  #post<T>(verb: string, query: Query, signal: AbortSignal, waitMs = 0): Promise<T> {
    const path = pathOf(["broker", "queues", this.topic, this.group, verb], query);
    return this.transport.do({ method: "POST", path, waitMs, signal, budget: this.#budget });
  }
}
