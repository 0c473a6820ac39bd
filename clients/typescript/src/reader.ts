import { onAbort, outlast } from "./abort.js";
import { Committer } from "./committer.js";
import type { ConsumeOptions } from "./consumer.js";
import { Ends } from "./ends.js";
import { AyderError, hasCode, ServerError } from "./errors.js";
import type { Member } from "./member.js";
import { longPageLimit, type Polled, Poller, shortPageLimit } from "./poller.js";
import { nameOf, type Offset, Progress, type Run, type TopicPartition } from "./progress.js";
import { resetsOf } from "./resets.js";
import { cleanupMs } from "./transport.js";
import { Turns } from "./turns.js";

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

/** How records are put together before they are yielded. */
export interface Batching<T> {
  size: number;
  waitMs: number;
  /** The commit of each is confirmed before the next is yielded. */
  commitsEach: boolean;
  take(progress: Progress): T;
}

/** Decides when a member polls, yields and commits. */
export class Reader<T> {
  readonly stop = new AbortController();
  readonly #progress = new Progress();
  readonly #turns = new Turns();
  readonly #poller: Poller;
  readonly #committer: Committer;
  readonly #ends?: Ends;
  /** This says what is committed by itself, and when. */
  readonly #commits: "never" | "in background" | "each batch" | "each page";
  readonly #hasStart: boolean;
  /** Reading a signal costs too much to do it for each record. */
  #isStopped = false;
  /** This is what the last page has revoked. Without a page since the join, there is none. */
  #revoked?: Polled["revoked"];
  /** The generator waits to be asked for more. */
  #isYielding = false;
  /** Something of the page has been yielded. */
  #begun = false;
  /** The records that are held are yielded at this time, however few they are. */
  #dueAt?: number;
  #yieldedAt = 0;
  #checkedAt = 0;
  /** With untilEnd, all of the member's own partitions are fetched. */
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
  ) {
    if (options.autoCommit === false) this.#commits = "never";
    else if (batching.commitsEach) this.#commits = "each batch";
    else this.#commits = options.commitEachPage ? "each page" : "in background";
    const limit = this.#commits === "each page" ? shortPageLimit : longPageLimit; // All of such a page can come again.
    this.#poller = new Poller(member, this.#progress, limit);
    this.#committer = new Committer(member, this.#progress, (error) => this.#poller.drop(error));
    if (options.untilEnd) this.#ends = new Ends(member);
    this.#hasStart = member.joinRequest.start !== undefined;
    onAbort(this.stop.signal, () => {
      this.#isStopped = true;
      this.#poller.drop();
    });
  }

  async *items(): AsyncGenerator<T, void> {
    const forget = onAbort(this.options.signal, () => this.stop.abort());
    try {
      while (await this.#prepare()) {
        this.#begun = this.#isYielding = true;
        this.#dueAt = undefined;
        yield this.batching.take(this.#progress);
        this.#isYielding = false;
        this.#noteHandled();
        // The server may have come back while the program worked. The check before the next record waits for this.
        if (this.#committer.retryAfterOutage()) this.#checkedAt = -Infinity;
      }
    } catch (error) {
      if (!this.#isStopped) throw error;
    } finally {
      this.#isYielding = false;
      forget();
      await this.#finish();
    }
  }

  async #finish(): Promise<void> {
    this.#poller.drop();
    const signal = AbortSignal.timeout(cleanupMs);
    await this.#committer
      .commit("handled", { signal })
      .catch((error) => this.#reportResets(error).then(() => Promise.reject(error)))
      .catch((error) => this.#warn("the last commit was not confirmed, so handled messages may come again", error));
    this.#committer.cancel();
    await this.member.leave(signal);
  }

  async commit(): Promise<void> {
    if (this.#refusal) throw this.#refusal; // After the loop, an older server would accept it in a topic made anew.
    const missed = this.#missed;
    this.#missed = undefined;
    try {
      await outlast(this.stop.signal, cleanupMs, (signal) =>
        this.#committer.commit("yielded", { signal, write: true }),
      );
    } catch (error) {
      if (hasCode(error, ...partitionsLost)) this.#refusal = error;
      else this.#missed ??= missed;
      await this.#reportResets(error);
      throw error;
    }
    if (missed) throw missed;
  }

  #noteHandled(): void {
    if (this.#commits === "never" || !this.#progress.handled()) return;
    if (this.#commits === "in background") this.#committer.schedule(this.#yieldedAt);
  }

  /**
   * Returns what the generator would yield next, if that needs no wait: to resume it costs as much as to make a record.
   * The caller must have received all that it has asked for.
   */
  takeAtOnce(): T | undefined {
    if (!this.#isYielding || this.#isStopped || this.#refusal || this.#committer.failure) return undefined;
    if (this.#commits === "each batch" || this.#progress.held < this.batching.size) return undefined;
    const now = performance.now(); // A caller that computes lets no timer run.
    if (now >= this.#turns.dueAt) return undefined;
    this.#noteHandled();
    this.#yieldedAt = now;
    return this.batching.take(this.#progress);
  }

  #throwIfInterrupted(): void {
    if (this.#isStopped) throw this.stop.signal.reason;
    if (this.#refusal) throw this.#refusal;
    if (this.#committer.failure) throw this.#committer.failure.error;
  }

  /** Returns true once there is something to yield, and false at the end. */
  async #prepare(): Promise<boolean> {
    for (;;) {
      try {
        this.#throwIfInterrupted();
        if (this.#isDue()) {
          if (await this.#getReady()) return true;
        } else if (await this.#isAtEnd()) return false;
        else await this.#fetch();
      } catch (error) {
        await this.#reportResets(error);
        if (!hasCode(error, ...partitionsLost)) throw error;
        this.#committer.cancel();
        this.#dropFetched();
        this.#lose(this.#progress.forget(), "it has lost its partitions", error);
        this.member.generation = this.#revoked = this.#refusal = undefined;
      }
    }
  }

  #isDue(): boolean {
    const { held } = this.#progress;
    if (held === 0 || held >= this.batching.size) return held > 0;
    // The next poll hands over what is revoked, and other members wait at their ends for this one's commit.
    if (this.#atEnd || this.#revoked?.length || !this.member.readingOn.isUsable) return true;
    return performance.now() >= (this.#dueAt ?? Infinity);
  }

  /** Does what must come before a yield, and tells whether the records that are held may still be yielded. */
  async #getReady(): Promise<boolean> {
    if (this.#commits === "each batch") await this.#commitHandled();
    const isChecked = performance.now() - this.#checkedAt < this.member.joinRequest.session_ms / checksPerSession;
    if (!(isChecked && this.member.sessionUsed < 0.5) && !(await this.#check())) return false;
    this.#committer.startIfDue();
    await this.#turns.give();
    this.#throwIfInterrupted();
    this.#yieldedAt = performance.now();
    return true;
  }

  /** Commits and renews the session. Tells whether the page goes on: a new member should not wait for all of it. */
  async #check(): Promise<boolean> {
    await this.#commitHandled();
    const { generation, revoked } = await this.member.heartbeat(this.stop.signal);
    this.#checkedAt = performance.now();
    if (this.#begun && (generation !== this.member.generation || revoked?.length)) {
      this.#dropFetched();
      return false;
    }
    return this.member.sessionUsed < 1;
  }

  #dropFetched(): void {
    this.#progress.rewind();
    this.#poller.drop();
    this.#atEnd = false;
    this.#dueAt = undefined;
  }

  async #fetch(): Promise<void> {
    const { signal } = this.stop;
    if (this.member.generation === undefined) {
      await this.member.join(signal);
      this.#markTopicsWithoutOffset();
    }
    if (this.#ends) await this.#ends.find(signal);
    this.#noteHandled(); // A page may have been nothing but gaps.
    if (this.#revoked?.length || this.#commits === "each page" || !this.member.readingOn.isUsable) {
      await this.#commitHandled();
      await this.#learnCommits(this.#revoked ?? []);
      this.#lose(this.#progress.forget(this.#revoked ?? []), "partitions go to another member");
    } else if (this.#commits === "each batch") this.#committer.start(false);
    this.#beginBatch();
    const page = await this.#poll();
    if (page) await this.#accept(page);
  }

  /** The program may have committed with `op.commit`. If the request fails, the records count as not committed. */
  async #learnCommits(partitions: TopicPartition[]): Promise<void> {
    const names = new Set(partitions.map(nameOf));
    const isAsked = (place: TopicPartition) => names.has(nameOf(place));
    if (!this.#progress.uncommitted("yielded").some(isAsked)) return;
    const offsets = await this.member.groupOffsets(this.stop.signal).catch(() => []);
    this.#progress.committed(offsets.filter(isAsked).map((at) => ({ ...at, offset: at.committed })));
  }

  /** What is left of a page after a full batch waits for more from now on, as if it had only just come. */
  #beginBatch(): void {
    if (this.#progress.held > 0) this.#dueAt ??= performance.now() + this.batching.waitMs;
  }

  async #poll(): Promise<Polled | undefined> {
    this.#throwIfInterrupted();
    let waitMs = (this.#dueAt ?? Infinity) - performance.now();
    if (this.#ends) waitMs = Math.min(waitMs, this.#revoked ? endCheckMs : 0);
    try {
      return await this.#poller.next(waitMs);
    } catch (cause) {
      if (!hasCode(cause, "method_not_allowed")) throw cause;
      // The server can only read from the committed offsets, so a batch ends with its page, and each is committed.
      const isStuck = !this.member.readingOn.isUsable && this.#progress.held === 0;
      if (isStuck) throw new AyderError("reading on without a commit needs a server of 0.4.0 or newer", { cause });
      this.member.readingOn.refused();
    }
  }

  async #accept(page: Polled): Promise<void> {
    this.#checkedAt = Math.max(this.#checkedAt, page.askedAt ?? performance.now());
    if (page.askedAt === undefined) this.#turns.had();
    await this.member.resets.notePage(page, this.stop.signal);
    if (page.generation !== this.member.generation) {
      this.#progress.prune();
      this.#markTopicsWithoutOffset(page.offsets);
    }
    this.#progress.add(page.runs, this.#commits !== "never");
    this.#beginBatch();
    this.member.generation = page.generation;
    this.#revoked = page.revoked ?? [];
    this.#begun = false;
    this.#atEnd = this.#ends?.areReachedBy(page) ?? false;
    if (this.#topicsWithoutOffset.size > 0) await this.#commitFirstOffsets(page.runs);
    if (page.truncated && !this.#atEnd && this.#revoked.length === 0 && this.member.readingOn.isUsable) {
      this.#poller.fetchAhead();
      this.#turns.need();
    }
  }

  /** A topic may have been made anew, unless it has read on there. A commit there would cover what it holds. */
  #markTopicsWithoutOffset(ahead: Offset[] = []): void {
    if (!this.#hasStart) return;
    for (const topic of this.member.joinRequest.topics) {
      if (!ahead.some((at) => at.topic === topic)) this.#topicsWithoutOffset.add(topic);
    }
  }

  /**
   * Commits the offset of the first message of each topic. In one that has appeared since the join, the group has no
   * offset, so if the caller failed at that message, the start of its next run would skip it.
   */
  async #commitFirstOffsets(runs: Run[]): Promise<void> {
    for (const { next, first, count } of runs) {
      if (count === 0 || !this.#topicsWithoutOffset.has(next.topic)) continue;
      await this.member.commit([{ ...next, offset: first }], { signal: this.stop.signal });
      this.#topicsWithoutOffset.delete(next.topic);
    }
  }

  /** It commits first: if that is refused, the group has not reached the end. */
  async #isAtEnd(): Promise<boolean> {
    if (!this.#atEnd || !this.#ends) return false;
    this.#noteHandled();
    await this.#commitHandled();
    // Members that commit only after their loops would wait for each other.
    return this.#progress.uncommitted("yielded").length > 0 || this.#ends.othersAreDone(this.stop.signal);
  }

  async #commitHandled(): Promise<void> {
    const { signal } = this.stop;
    await this.#committer.settle(signal);
    this.#throwIfInterrupted();
    await this.#committer.commit("handled", { signal });
  }

  /** The server names the offset that it has refused, and the loop may have gone on since that was sent. */
  async #reportResets(error: unknown): Promise<void> {
    const resets = resetsOf(error);
    for (const reset of resets) {
      const yielded = this.#progress.yieldedIn(reset);
      if ((reset.reason === "restored" || reset.reason === "recreated") && yielded > reset.from) reset.from = yielded;
    }
    await this.member.resets.report(resets);
  }

  #lose(repeated: string[], why: string, cause?: unknown): void {
    if (repeated.length === 0) return;
    const message = `${why}, so ${repeated.join(", ")} will come again`;
    if (this.#commits === "never" && !this.#refusal) this.#missed = new ServerError(409, { error: "fenced", message });
    const advice = hasCode(cause, "unknown_member") ? "; if the event loop was blocked, raise sessionMs" : "";
    this.#warn(message + advice, cause);
  }

  #warn(message: string, cause?: unknown): void {
    this.member.transport.warn(`a member of ${this.member.group}: ${message}`, cause);
  }
}
