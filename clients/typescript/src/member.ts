import { AyderError, hasCode } from "./errors.js";
import { type Assignment, type Page, pageTypes, toPage } from "./page.js";
import type { Offset, TopicPartition } from "./progress.js";
import { GroupResets, type ResetOptions } from "./resets.js";
import { type Budget, type Call, pathOf, pollMs, type Query, type Transport } from "./transport.js";
import { type Int64, toBody } from "./values.js";

/** A session has this many heartbeats. */
const heartbeatsPerSession = 3;
const pageBytesFirst = 32 << 10;
const pageBytesMin = 8 << 10;
const pageBytesMax = 1 << 20;
/** A page should arrive within this time, and a quarter of the session, because heartbeats share its line. */
const pageMsMax = 1000;
/** What a server has refused is tried again after this time, since it may have been upgraded. */
const featureRetryMs = 60_000;

interface Description {
  partitions: (TopicPartition & { next_offset: Int64; lag: Int64 })[];
  truncated: boolean;
}

export interface JoinRequest {
  member: string;
  topics: string[];
  session_ms: number;
  start?: "latest" | { ts_ms: number };
}

interface PollRequest {
  after?: string;
  /** It reads from these, and elsewhere from the committed ones. */
  offsets: Offset[];
  limit: number;
  waitMs: number;
}

/** Something that older servers refuse. */
class Feature {
  #refusedAt?: number;

  get isUsable(): boolean {
    return this.#refusedAt === undefined || performance.now() - this.#refusedAt > featureRetryMs;
  }

  refused(): void {
    this.#refusedAt = performance.now();
  }

  tryAgain(): void {
    this.#refusedAt = undefined;
  }
}

/** Makes the calls of a group's member, and keeps its session from join to leave. */
export class Member {
  /** It is that of the last page, so sending it hands over what that page has revoked. Without one it has to join. */
  generation?: Int64;
  readonly resets: GroupResets;
  /** A poll can go on after the page before. */
  readonly series = new Feature();
  /** A poll can name offsets that are not committed. */
  readonly readingOn = new Feature();
  readonly #linger = new Feature();
  readonly #budget: Budget = {};
  /** The server has had a request that was sent at this time. */
  #renewedAt = -Infinity;
  #heartbeatTimer?: ReturnType<typeof setInterval>;
  readonly #heartbeats: AbortController[] = [];
  #pageBytes = pageBytesFirst;

  constructor(
    readonly transport: Transport,
    readonly group: string,
    readonly joinRequest: JoinRequest,
    options: ResetOptions,
  ) {
    this.resets = new GroupResets(transport, group, options);
  }

  /** From 1 on, the partitions may be another member's. */
  get sessionUsed(): number {
    return (performance.now() - this.#renewedAt) / this.joinRequest.session_ms;
  }

  async join(signal: AbortSignal): Promise<void> {
    try {
      this.generation = (await this.#post("join", this.joinRequest, { signal })).generation;
    } catch (cause) {
      if (!this.joinRequest.start || !hasCode(cause, "unknown_field")) throw cause;
      throw new AyderError("the option start needs a server of version 0.4.0 or newer", { cause });
    }
    this.joinRequest.start = undefined; // A topic that has appeared since must be read from its beginning.
    this.resets.noteJoin();
    for (const feature of [this.series, this.readingOn, this.#linger]) feature.tryAgain();
    this.#heartbeatTimer ??= setInterval(
      () => this.#startHeartbeat(),
      this.joinRequest.session_ms / heartbeatsPerSession,
    );
    Object(this.#heartbeatTimer).unref?.(); // A consumer that nobody reads must not keep Node from exiting.
  }

  /** A heartbeat does not wait for the one before, which may be on a dead connection. The reader hears of failures. */
  #startHeartbeat(): void {
    const beat = new AbortController();
    if (this.#heartbeats.push(beat) > heartbeatsPerSession) this.#heartbeats.shift()?.abort();
    this.heartbeat(beat.signal).catch(() => {});
  }

  /** It names no generation, so it hands over no partition whose message is still being handled. */
  heartbeat(signal: AbortSignal): Promise<Assignment> {
    return this.#post("heartbeat", {}, { signal });
  }

  async poll({ after, offsets, limit, waitMs: waitMaxMs }: PollRequest, signal: AbortSignal): Promise<Page> {
    const { member, session_ms } = this.joinRequest;
    const waitMs = Math.ceil(Math.max(0, Math.min(waitMaxMs, pollMs, session_ms / heartbeatsPerSession)));
    const query = { member, generation: this.generation, after, limit, wait_ms: waitMs };
    const path = () => this.#path(["poll"], { ...query, max_bytes: this.#pageBytes });
    const common = this.#common;
    const sentAt = performance.now();
    const body = await this.transport.body({
      ...common,
      ...(offsets.length > 0 ? { method: "POST", body: toBody({ offsets }) } : { method: "GET" }),
      get path() {
        return path(); // A retry may ask for less.
      },
      headers: { ...common.headers, Accept: pageTypes },
      waitMs,
      signal,
      onBody: (bytes, ms, whole) => this.#fitPages(bytes, ms, whole),
    });
    this.#renewedAt = Math.max(this.#renewedAt, sentAt);
    return toPage(body);
  }

  #fitPages(bytes: number, ms: number, whole: boolean): void {
    if (whole && bytes < this.#pageBytes / 2) return; // A short page says little about the line.
    const inTime = (bytes * Math.min(pageMsMax, this.joinRequest.session_ms / 4)) / Math.max(ms, 1);
    const wanted = whole ? Math.min(inTime, 4 * this.#pageBytes) : this.#pageBytes / 2;
    this.#pageBytes = Math.floor(Math.max(pageBytesMin, Math.min(wanted, pageBytesMax)));
  }

  /** Once it has left, it commits as anybody may, which never moves an offset back. */
  async commit(offsets: Offset[], call: Pick<Call, "signal" | "write">, lingerMs?: number): Promise<void> {
    const fence = this.generation === undefined ? { member: undefined } : { generation: BigInt(this.generation) };
    const send = (query?: Query) => this.#post("commit", { ...fence, offsets }, call, query);
    if (lingerMs === undefined || !this.#linger.isUsable) await send();
    else {
      await send({ linger_ms: lingerMs }).catch((error) => {
        if (!hasCode(error, "unknown_parameter")) throw error;
        this.#linger.refused();
        return send();
      });
    }
    for (const at of offsets) this.resets.noteCommit(at);
  }

  /** Returns the end of each partition of its topics, and how far the group has committed there. */
  async groupOffsets(signal: AbortSignal): Promise<(TopicPartition & { end: bigint; committed: bigint })[]> {
    const path = this.#path([], { whole_topics: 1, consistency: "leader" });
    const call = { ...this.#common, method: "GET", path, signal };
    const { partitions, truncated } = await this.transport.do<Description>(call);
    if (truncated) throw new AyderError(`the group ${this.group} has too many partitions for untilEnd`);
    return partitions
      .filter((p) => this.joinRequest.topics.includes(p.topic))
      .map((p) => ({ ...p, end: BigInt(p.next_offset), committed: BigInt(p.next_offset) - BigInt(p.lag) }));
  }

  /** Hands the partitions over at once. If it fails, the end of the session does the same. */
  async leave(signal: AbortSignal): Promise<void> {
    this.generation = undefined;
    clearInterval(this.#heartbeatTimer);
    for (const beat of this.#heartbeats) beat.abort();
    await this.#post("leave", {}, { signal }).catch(() => {});
  }

  async #post(verb: string, fields: object, call: Pick<Call, "signal" | "write">, query?: Query): Promise<Assignment> {
    const body = toBody({ member: this.joinRequest.member, ...fields });
    const sentAt = performance.now();
    const path = this.#path([verb], query);
    const response = await this.transport.do<Assignment>({ ...this.#common, ...call, method: "POST", path, body });
    this.#renewedAt = Math.max(this.#renewedAt, sentAt);
    return response;
  }

  #path(verb: string[], query?: Query): string {
    return pathOf(["broker", "groups", this.group, ...verb], query);
  }

  /** The group lives in its topics' cluster, whatever its name. */
  get #common(): Pick<Call, "headers" | "budget" | "direct"> {
    const headers = { "Ayder-Topic": encodeURIComponent(this.joinRequest.topics[0] ?? "") };
    return { headers, budget: this.#budget, direct: true };
  }
}
