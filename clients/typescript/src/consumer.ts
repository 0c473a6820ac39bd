/// <reference lib="esnext.disposable" preserve="true" />
import { onAbort, outlast } from "./abort.js";
import { AyderError, hasCode, ServerError } from "./errors.js";
import { type JoinRequest, Member, type Page } from "./member.js";
import { nameOf, type Offset, Progress } from "./progress.js";
import type { ResetOptions } from "./resets.js";
import { cleanupMs, type Transport } from "./transport.js";
import { type Abortable, randomID, type StoredRecord, wrongType } from "./values.js";

/** A page has at most this many messages. */
const pageLimit = 1000;
/** While a page is handled, it commits and sends a heartbeat this often in a session, between two messages. */
const checksPerSession = 10;
/** A consumer that is to end looks this often whether the other members are done. */
const endCheckMs = 200;
/** With these codes the server says that partitions have gone to another member, or with their topic or history. */
const partitionsLost = [
  "fenced",
  "diverged",
  "unknown_member",
  "unknown_group",
  "unknown_topic",
  "unknown_partition",
  "offset_out_of_range",
  "unknown_field", // A server that was downgraded refuses histories.
];

export interface ConsumeOptions extends Abortable, ResetOptions {
  /** How long a member that has died keeps its partitions. The default is 10 seconds. */
  sessionMs?: number;
  /** A name that is unique in the group. A program that restarts under it gets its partitions back at once. */
  member?: string;
  /** Where the group begins in a topic that it has never read. The default is "earliest". */
  start?: "earliest" | "latest" | Date;
  /** Ends the loop once the group has read all that was there when it began. */
  untilEnd?: boolean;
  /** If false, only `commit()` commits. */
  autoCommit?: boolean;
}

export interface BatchOptions extends ConsumeOptions {
  /** A batch has at most this many records. The default is 100. */
  size?: number;
  /** A batch that is not full is yielded this long after its first record came. The default is a second. */
  waitMs?: number;
}

/** The records or batches of a group's member. It joins when the first is asked for, and leaves when it is closed. */
export interface Consumer<T = StoredRecord> extends AsyncGenerator<T, void>, AsyncDisposable {
  /**
   * Commits all that was yielded, also the current record or batch, and also after the loop. If it throws, some of that
   * may come again.
   */
  commit(): Promise<void>;
}

/** How records are put together before they are yielded. */
interface Batching<T> {
  size: number;
  waitMs: number;
  /** It fetches up to this many at once. */
  ahead: number;
  of(records: StoredRecord[]): T;
}

export const singly: Batching<StoredRecord> = { size: 1, waitMs: 0, ahead: pageLimit, of: (r) => r[0] as StoredRecord };

export function inBatches({ size = 100, waitMs = 1000 }: BatchOptions): Batching<StoredRecord[]> {
  if (!Number.isInteger(size) || size < 1) throw new RangeError("size must be a whole number of at least 1");
  if (typeof waitMs !== "number" || !(waitMs >= 0)) throw new RangeError("waitMs must be a number of at least 0");
  return { size, waitMs, ahead: size, of: (records) => records };
}

function toStart(start: ConsumeOptions["start"] = "earliest"): JoinRequest["start"] {
  if (start === "earliest") return undefined;
  if (start === "latest") return start;
  if (start instanceof Date && !Number.isNaN(start.getTime())) return { ts_ms: Math.max(0, start.getTime()) };
  throw new TypeError(`start must be "earliest", "latest" or a valid Date, not ${start}`);
}

export function consumer<T>(
  transport: Transport,
  topics: string | string[],
  group: string,
  options: ConsumeOptions,
  batching: Batching<T>,
): Consumer<T> {
  if (typeof options !== "object") throw wrongType("the options", "an object", options);
  const { member = randomID(), sessionMs = 10_000, start } = options; // An id of its own makes a join safe to repeat.
  const joinRequest = { member, topics: [topics].flat(), session_ms: sessionMs, start: toStart(start) };
  const reader = new Reader(new Member(transport, group, joinRequest, options), options, batching);
  const items = reader.items();
  const finish = items.return.bind(items);
  const close: typeof finish = (value) => {
    reader.stop.abort(); // A generator would first wait for the record that has been asked for.
    return finish(value);
  };
  return Object.assign(items, {
    return: close,
    commit: () => reader.commit(),
    [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]: async () => void (await close()),
  });
}

/** Decides when a member polls, yields and commits. */
class Reader<T> {
  readonly stop = new AbortController();
  readonly #progress = new Progress();
  #page?: Page;
  /** Something of the page has been yielded. */
  #begun = false;
  /** The records that are held are yielded at this time, however few they are. */
  #dueAt = 0;
  #checkedAt = 0;
  /** With untilEnd, these are the ends of the partitions when it began. */
  #ends?: Map<string, bigint>;
  /** The page reaches the end in each of its partitions. */
  #atEnd = false;
  /** commit() has thrown this, and the loop has yet to join again. */
  #refusal?: unknown;
  /** The next commit() throws this, because some of what it stands for can no longer be committed. */
  #missed?: Error;
  /** The group has a start, and may have no offset in these topics. */
  readonly #topicsWithoutOffset = new Set<string>();

  constructor(
    readonly member: Member,
    readonly options: ConsumeOptions,
    readonly batching: Batching<T>,
  ) {}

  async *items(): AsyncGenerator<T, void> {
    const { signal } = this.stop;
    const forget = onAbort(this.options.signal, () => this.stop.abort());
    try {
      while (!signal.aborted && (this.#mayYield() || (await this.#prepare()))) {
        this.#begun = true;
        yield this.batching.of(this.#progress.take(this.batching.size));
        this.#noteHandled();
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      forget();
      const limit = AbortSignal.timeout(cleanupMs);
      await this.#commitHandled(limit).catch((error) => {
        this.#warn("the last commit was not confirmed, so handled messages may come again", error);
      });
      await this.member.leave(limit);
    }
  }

  async commit(): Promise<void> {
    if (this.#refusal) throw this.#refusal; // After the loop, an older server would accept it in a topic made anew.
    const offsets = this.#progress.uncommitted("yielded");
    const missed = this.#missed;
    this.#missed = undefined;
    try {
      if (offsets.length > 0) {
        await outlast(this.stop.signal, cleanupMs, (signal) => this.member.commit(offsets, { signal, write: true }));
      }
    } catch (error) {
      if (hasCode(error, ...partitionsLost)) this.#refusal = error;
      else this.#missed ??= missed;
      throw error;
    }
    this.#progress.committed(offsets);
    if (missed) throw missed;
  }

  #noteHandled(): void {
    if (this.options.autoCommit !== false) this.#progress.handled();
  }

  #isDue(): boolean {
    const { held } = this.#progress;
    return held >= this.batching.size || (held > 0 && performance.now() >= this.#dueAt);
  }

  /** A caller that computes lets no timer run, so time has to be looked at between any two messages. */
  #mayYield(): boolean {
    const checked = performance.now() - this.#checkedAt < this.member.joinRequest.session_ms / checksPerSession;
    return checked && this.member.sessionUsed < 0.5 && !this.#refusal && this.#isDue();
  }

  /** Returns true once there is something to yield, and false at the end. */
  async #prepare(): Promise<boolean> {
    for (;;) {
      try {
        if (this.#refusal) throw this.#refusal;
        if (this.#isDue()) {
          if (this.#mayYield() || (await this.#check())) return !this.stop.signal.aborted;
        } else if (await this.#isAtEnd()) return false;
        else await this.#fetch();
      } catch (error) {
        if (!hasCode(error, ...partitionsLost)) throw error;
        this.#lose(this.#progress.forget(), "it has lost its partitions", error);
        this.member.generation = this.#page = this.#refusal = undefined;
        this.#atEnd = false;
      }
    }
  }

  /** Commits and renews the session. Tells whether the page goes on: a new member should not wait for all of it. */
  async #check(): Promise<boolean> {
    await this.#commitHandled(this.stop.signal);
    const { generation, revoked } = await this.member.heartbeat(this.stop.signal);
    this.#checkedAt = performance.now();
    if (this.#begun && (generation !== this.member.generation || revoked?.length)) {
      this.#progress.rewind();
      this.#atEnd = false;
      return false;
    }
    return this.member.sessionUsed < 1;
  }

  async #fetch(): Promise<void> {
    const { signal } = this.stop;
    if (this.member.generation === undefined) {
      await this.member.join(signal);
      this.#markTopicsWithoutOffset();
    }
    const ends = this.options.untilEnd ? (this.#ends ?? (await this.#findEnds())) : undefined;
    this.#noteHandled(); // A page may have been nothing but gaps.
    await this.#commitHandled(signal);
    this.#lose(this.#progress.forget(this.#page?.revoked ?? []), "partitions go to another member");
    const ahead = this.#progress.uncommitted("fetched");
    const page = await this.#poll(ahead);
    if (!page) return;
    this.#ends = ends; // They are whole only if it was a member then, which the poll has shown.
    if (page.generation !== this.member.generation) {
      this.#progress.prune();
      this.#markTopicsWithoutOffset(ahead);
    }
    if (this.#progress.held === 0) this.#dueAt = performance.now() + this.batching.waitMs;
    this.#progress.add(page, this.options.autoCommit !== false);
    this.#page = page;
    this.member.generation = page.generation;
    this.#begun = false;
    this.#checkedAt = performance.now();
    this.#atEnd = this.#reachesEnds(page);
    // The next poll hands over what is revoked, and other members wait at their ends for this one's commit.
    if (this.#atEnd || page.revoked?.length) this.#dueAt = 0;
    await this.#commitFirstOffsets(page);
  }

  /** A topic may have been made anew, unless it has read on there. A commit there would cover what it holds. */
  #markTopicsWithoutOffset(ahead: Offset[] = []): void {
    if (!toStart(this.options.start)) return;
    for (const topic of this.member.joinRequest.topics) {
      if (!ahead.some((at) => at.topic === topic)) this.#topicsWithoutOffset.add(topic);
    }
  }

  /**
   * Commits the offset of the first message of each topic. In one that has appeared since the join, the group has no
   * offset, so if the caller failed at that message, the start of its next run would skip it.
   */
  async #commitFirstOffsets({ messages, partitions }: Page): Promise<void> {
    for (const { topic, partition, offset } of messages) {
      if (!this.#topicsWithoutOffset.has(topic)) continue;
      const history = partitions.find((p) => p.topic === topic && p.partition === partition)?.history;
      await this.member.commit([{ topic, partition, offset: BigInt(offset), history }], { signal: this.stop.signal });
      this.#topicsWithoutOffset.delete(topic);
    }
  }

  /** It commits first: if that is refused, the group has not reached the end. */
  async #isAtEnd(): Promise<boolean> {
    if (!this.#atEnd || !this.#page) return false;
    this.#noteHandled();
    await this.#commitHandled(this.stop.signal);
    // Members that commit only after their loops would wait for each other.
    return this.#progress.uncommitted("yielded").length > 0 || this.#othersAreDone(this.#page);
  }

  async #poll(ahead: Offset[]): Promise<Page | undefined> {
    const { held } = this.#progress;
    const limit = Math.min(pageLimit, this.batching.ahead - held);
    let waitMs = held > 0 ? this.#dueAt - performance.now() : Infinity;
    if (this.options.untilEnd) waitMs = Math.min(waitMs, this.#page ? endCheckMs : 0);
    try {
      return await this.member.poll(ahead, limit, waitMs, this.stop.signal);
    } catch (cause) {
      if (!hasCode(cause, "method_not_allowed")) throw cause;
      // The server can only read from the committed offsets, so a batch ends with its page.
      if (held === 0) throw new AyderError("reading on without a commit needs a server of 0.4.0 or newer", { cause });
      this.#dueAt = 0;
    }
  }

  async #findEnds(): Promise<Map<string, bigint>> {
    return new Map((await this.member.groupOffsets(this.stop.signal)).map((p) => [nameOf(p), p.end]));
  }

  #reachesEnds({ partitions, truncated }: Page): boolean {
    const ends = this.#ends;
    return !!ends && (!truncated || partitions.every((p) => BigInt(p.next_offset) >= (ends.get(nameOf(p)) ?? 0n)));
  }

  /** So a run that follows a crashed one waits for the dead member's partitions, and does not end with nothing. */
  async #othersAreDone({ partitions }: Page): Promise<boolean> {
    const ends = new Map(this.#ends);
    for (const own of partitions) ends.delete(nameOf(own));
    if (ends.size === 0) return true;
    const groupOffsets = await this.member.groupOffsets(this.stop.signal);
    if (groupOffsets.every((p) => p.committed === p.end || p.committed >= (ends.get(nameOf(p)) ?? 0n))) return true;
    // All its messages are committed, so only deleted ones are left. No manual commit covers those, and others wait.
    const committed = new Map(groupOffsets.map((p) => [nameOf(p), p.committed]));
    const gaps = partitions
      .map(({ topic, partition, next_offset, history }) => ({ topic, partition, offset: BigInt(next_offset), history }))
      .filter((end) => end.offset > (committed.get(nameOf(end)) ?? 0n));
    if (gaps.length > 0) await this.member.commit(gaps, { signal: this.stop.signal });
    return false;
  }

  async #commitHandled(signal: AbortSignal): Promise<void> {
    const offsets = this.#progress.uncommitted("handled");
    if (offsets.length === 0) return;
    await this.member.commit(offsets, { signal });
    this.#progress.committed(offsets);
  }

  #lose(repeated: string[], why: string, cause?: unknown): void {
    if (repeated.length === 0) return;
    const message = `${why}, so ${repeated.join(", ")} will come again`;
    if (this.options.autoCommit === false && !this.#refusal) {
      this.#missed = new ServerError(409, { error: "fenced", message });
    }
    const advice = hasCode(cause, "unknown_member") ? "; if the event loop was blocked, raise sessionMs" : "";
    this.#warn(message + advice, cause);
  }

  #warn(message: string, cause?: unknown): void {
    this.member.transport.warn(`a member of ${this.member.group}: ${message}`, cause);
  }
}
