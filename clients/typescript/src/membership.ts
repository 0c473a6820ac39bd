import { AyderError, explainOldServer, hasCode } from "./errors.js";
import type { TopicPartition } from "./progress.js";
import { type Call, pathOf, type Query, type Transport } from "./transport.js";
import { type Int64, toBody } from "./values.js";
import type { Waker } from "./waker.js";

/** A session has this many heartbeats. */
export const heartbeatsPerSession = 3;

/** Describes a member of a group. */
export interface Group {
  name: string;
  topics: string[];
  pattern?: string;
  member: string;
  sessionMs: number;
  start?: "latest" | { ts_ms: number };
}

function reads({ topics, pattern }: Group, topic: string): boolean {
  if (pattern === undefined) return topics.includes(topic);
  const matches = (glob: string) => new RegExp(`^${glob.replaceAll(".", "\\.").replaceAll("*", ".*")}$`).test(topic);
  const [included = "", ...excluded] = pattern.split(",-");
  return matches(included) && ![...excluded, "*.dead"].some(matches);
}

/** The end of a partition, and how far the group has committed there. */
export interface GroupPartition extends TopicPartition {
  end: bigint;
  committed: bigint;
}

interface Renewal {
  generation: Int64;
  rebalanced?: Int64;
  warning?: string;
}

interface Description {
  partitions: (TopicPartition & { next_offset: Int64; lag: Int64 })[];
  truncated: boolean;
}

/** Joins a group, keeps the session alive, and leaves. */
export class Membership {
  /** It has joined, and not left. */
  hasJoined = false;
  /** All calls of the member have these. The header keeps the group in its topics' cluster, whatever its name. */
  readonly common: Pick<Call, "headers" | "budget" | "direct">;
  /** A request that was sent at this time has renewed the session. */
  #renewedAt = -Infinity;
  /** A heartbeat has shown this since the feed has begun. It is infinite if the session has ended. */
  #generation: bigint | number = 0;
  #heartbeatTimer?: ReturnType<typeof setInterval>;
  readonly #heartbeats: AbortController[] = [];

  constructor(
    readonly transport: Transport,
    readonly group: Group,
    readonly waker: Waker,
  ) {
    const home = group.pattern ?? group.topics[0] ?? "";
    // With this header, a topic that comes or goes ends no series.
    const changes = group.pattern !== undefined && { "Ayder-Assignment": "changes" };
    this.common = { headers: { "Ayder-Topic": encodeURIComponent(home), ...changes }, budget: {}, direct: true };
  }

  segments(...verb: string[]): string[] {
    return ["broker", "groups", this.group.name, ...verb];
  }

  post<T>(verb: string, fields: object, call: Pick<Call, "signal" | "write">, query?: Query): Promise<T> {
    const path = pathOf(this.segments(verb), query);
    return this.#do({ ...call, method: "POST", path, body: toBody(fields) });
  }

  #do<T>(call: Call): Promise<T> {
    return this.transport.do<T>({ ...this.common, ...call }).catch((error) => Promise.reject(explainOldServer(error)));
  }

  /**
   * Makes a call that renews the session, and returns the generation. Of a heartbeat, that is the last in which
   * partitions may have moved, if the server tells.
   */
  async #renew(verb: string, fields: object, signal: AbortSignal): Promise<bigint> {
    const sentAt = performance.now();
    const { member } = this.group;
    const state = await this.post<Renewal>(verb, { member, ...fields }, { signal });
    if (state.warning && !this.hasJoined) this.transport.warn(`a member of ${this.group.name}: ${state.warning}`);
    this.#renewedAt = Math.max(this.#renewedAt, sentAt);
    return BigInt(state.rebalanced ?? state.generation);
  }

  /** Returns the generation. */
  async join(signal: AbortSignal): Promise<bigint> {
    const { topics, pattern, sessionMs } = this.group;
    const start = this.hasJoined ? undefined : this.group.start; // A topic that has appeared since is all new.
    try {
      const generation = await this.#renew("join", { topics, pattern, session_ms: sessionMs, start }, signal);
      this.hasJoined = true;
      this.#heartbeatTimer ??= setInterval(() => this.#beginHeartbeat(), sessionMs / heartbeatsPerSession);
      Object(this.#heartbeatTimer).unref?.(); // A consumer that nobody reads must not keep Node from exiting.
      return generation;
    } catch (cause) {
      if (hasCode(cause, "unknown_member")) return this.join(signal); // It was removed before the server could answer.
      throw cause;
    }
  }

  /** Hands the partitions over at once. If it fails, the end of the session does the same. */
  async leave(signal: AbortSignal): Promise<void> {
    this.hasJoined = false;
    clearInterval(this.#heartbeatTimer);
    for (const beat of this.#heartbeats) beat.abort();
    try {
      await this.post("leave", { member: this.group.member }, { signal });
    } catch {}
  }

  /** A heartbeat does not wait for the one before, which may be on a dead connection. */
  #beginHeartbeat(): void {
    const beat = new AbortController();
    if (this.#heartbeats.push(beat) > heartbeatsPerSession) this.#heartbeats.shift()?.abort();
    this.#heartbeat(beat.signal).catch(() => {}); // `confirm` meets the same failure.
  }

  /** It names no generation, so it gives up no partition that the program may be handling. */
  async #heartbeat(signal: AbortSignal): Promise<void> {
    try {
      this.#generation = await this.#renew("heartbeat", {}, signal);
    } catch (error) {
      if (hasCode(error, "unknown_member")) {
        this.#renewedAt = -Infinity;
        this.#generation = Infinity;
      }
      throw error;
    } finally {
      this.waker.wake();
    }
  }

  /**
   * Asks the server if half of the session may be over, so that no partition has two readers. The other half is for a
   * program that computes, and so lets no heartbeat through.
   */
  async confirm(signal: AbortSignal): Promise<void> {
    if (performance.now() - this.#renewedAt >= this.group.sessionMs / 2) await this.#heartbeat(signal);
  }

  /** Tells whether a heartbeat has shown a later rebalance, or the end of the session. */
  hasChangedSince(generation: bigint): boolean {
    return this.#generation > generation;
  }

  /** Is for a member that is about to poll, and learns of them that way. */
  forgetChanges(): void {
    this.#generation = 0;
  }

  /** Returns the group's partitions in the member's topics. */
  async describe(signal: AbortSignal): Promise<GroupPartition[]> {
    const path = pathOf(this.segments(), { whole_topics: 1, consistency: "leader" });
    const { partitions, truncated } = await this.#do<Description>({ method: "GET", path, signal });
    if (truncated) throw new AyderError(`the group ${this.group.name} has too many partitions for untilEnd`);
    return partitions
      .filter((p) => reads(this.group, p.topic))
      .map((p) => ({ ...p, end: BigInt(p.next_offset), committed: BigInt(p.next_offset) - BigInt(p.lag) }));
  }
}
