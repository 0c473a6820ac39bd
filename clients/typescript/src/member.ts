import { onAbort, outlast } from "./abort.js";
import { Committer } from "./committer.js";
import type { ConsumeOptions } from "./consumer.js";
import { Ends } from "./ends.js";
import { explainOldServer, hasCode, ServerError } from "./errors.js";
import { Feed, type PageRequest } from "./feed.js";
import { type Group, heartbeatsPerSession, Membership } from "./membership.js";
import { binaryPageMessages, Pace, pageMessages } from "./pace.js";
import type { Page } from "./page.js";
import { nameOf, type Offset, type PartitionProgress, Progress, type TopicPartition } from "./progress.js";
import { Resets } from "./resets.js";
import { cleanupMs, pollMs, type Transport, warnEveryMs } from "./transport.js";
import { Turns } from "./turns.js";
import { type StoredRecord, toBody } from "./values.js";
import { Waker } from "./waker.js";

/** With these codes the server says that partitions have gone to another member, or with their topic or history. */
const partitionsLost = [
  "fenced",
  "diverged",
  "unknown_member",
  "unknown_group",
  "unknown_topic",
  "unknown_partition",
  "offset_out_of_range",
];

/** A consumer's options, with the defaults filled in. */
export interface Settings extends Pick<ConsumeOptions, "signal" | "onReset" | "untilEnd" | "commitEachPage"> {
  group: Group;
  autoCommit: boolean;
  autoDone: boolean;
  maxUnfinished: number;
  handOverMs: number;
  /** Without this, records are yielded one by one. */
  batches?: { size: number; waitMs: number; idleTimeoutMs: number };
}

type Yielding = AsyncGenerator<StoredRecord | StoredRecord[], void>;

/**
 * One loop of a consumer, with the states and events of docs/decisions/0042-one-member.md. Only `run` changes its
 * state. What its parts do in the background, they tell it through the waker.
 */
export class Member {
  /** The loop has ended, or is about to. */
  isOver = false;
  #hasReachedEnds = false;
  readonly #stop = new AbortController();
  readonly #waker = new Waker();
  readonly #turns = new Turns();
  readonly #membership: Membership;
  readonly #feed: Feed;
  readonly #progress: Progress;
  readonly #committer: Committer;
  readonly #resets: Resets;
  readonly #ends: Ends;

  /** A poll with it hands over what it has revoked. */
  #generation = 0n;
  /** The group is known to have an offset in these topics, or this pattern. */
  readonly #hasOffset = new Set<string>();
  /** The program has called `fail`. */
  #failure?: { error: unknown; isThrown: boolean };
  #hasLeft = false;
  /** It has to join again, as the program's commit has shown. */
  #lost?: unknown;
  /** The next commit of the program throws this, because some of what it stands for can no longer be committed. */
  #forgotten?: Error;

  /** This is the batch that is filling. */
  #open: StoredRecord[] = [];
  #dueAt = 0;
  /** An empty batch is due then. The first wait for a page after each yield sets it. */
  #idleAt?: number;
  /** The program has a single record of this page, and `run` waits to be asked for more. */
  #current?: Page;
  #yieldedAt = 0;

  constructor(
    readonly transport: Transport,
    readonly settings: Settings,
  ) {
    const { group, batches } = settings;
    this.#membership = new Membership(transport, group, this.#waker);
    const most = settings.commitEachPage ? pageMessages : binaryPageMessages; // A page is what a crash can repeat.
    this.#feed = new Feed(transport, new Pace(group.sessionMs, batches?.size ?? 1, most), this.#waker);
    this.#progress = new Progress(!settings.autoDone);
    this.#resets = new Resets(transport, group.name, settings);
    this.#ends = new Ends(this.#membership);
    this.#committer = new Committer(this.#progress, this.#resets, this.#waker, (offsets, call, query) => {
      // After the loop only histories are checked. No commit moves back another's.
      const fence = this.#membership.hasJoined && { member: group.member, generation: this.#generation };
      return this.#membership.post("commit", { ...fence, offsets }, call, query);
    });
  }

  warn(message: string, cause?: unknown): void {
    this.transport.warn(`a member of ${this.settings.group.name}: ${message}`, cause);
  }

  /** Is the whole membership, from the first join to the leave. It begins once the loop before it has left. */
  async *run(before?: Promise<unknown>): Yielding {
    const forget = onAbort(this.settings.signal, () => this.stop());
    try {
      await before;
      await this.#join();
      while (!this.#hasReachedEnds) {
        try {
          yield* this.#step();
        } catch (error) {
          await this.#resets.reportIn(error, this.#progress);
          if (!hasCode(error, ...partitionsLost) || this.#failure) throw error;
          await this.#rejoin(error);
        }
      }
    } catch (error) {
      if (this.#failure && error === this.#failure.error) this.#failure.isThrown = true;
      else if (this.#stop.signal.aborted) return;
      throw error;
    } finally {
      forget();
      await this.#finish();
    }
  }

  // Joining

  async #join(): Promise<void> {
    const { autoCommit, autoDone, batches, commitEachPage } = this.settings;
    this.#generation = await this.#membership.join(this.#stop.signal);
    this.#hasOffset.clear();
    this.#resets.noteJoin();
    if (autoCommit && (!autoDone || !(batches || commitEachPage))) this.#committer.start();
  }

  /** Drops all that the member holds, so that it reads from the group's offsets. */
  async #rejoin(cause: unknown): Promise<void> {
    this.#feed.drop();
    this.#committer.stop();
    this.#noteRepeats(
      this.#progress.forget(() => true),
      "it has lost its partitions",
      cause,
    );
    this.#open = [];
    this.#lost = undefined;
    await this.#join();
  }

  #noteRepeats(repeats: PartitionProgress[], why: string, cause?: unknown): void {
    if (repeats.length === 0) return;
    const places = repeats.map((at) => `${nameOf(at)} from offset ${at.committed}`);
    const message = `${why}, so ${places.join(", ")} will come again`;
    if (!this.settings.autoCommit && !this.#lost) this.#forgotten = new ServerError(409, { error: "fenced", message });
    const advice = hasCode(cause, "unknown_member") ? "; if the event loop was blocked, raise sessionMs" : "";
    this.warn(message + advice, cause);
  }

  // Reading

  /** Handles the next page, or yields a batch when it is due. */
  async *#step(): Yielding {
    this.#throwIfInterrupted();
    if (this.#feed.isIdle) await this.#beginFeed();
    this.#idleAt ??= performance.now() + (this.settings.batches?.idleTimeoutMs ?? Infinity);
    if (!this.#feed.isReady) {
      await this.#waitFor(() => this.#feed.isReady, this.#open.length > 0 ? this.#dueAt : this.#idleAt);
      this.#turns.had();
    }
    const { page, failure } = this.#feed.take();
    if (page) yield* this.#handlePage(page);
    else if (failure) this.#handleRefusal(failure.error);
    else if (this.#open.length > 0) yield* this.#yieldDueBatch();
    else if (performance.now() >= this.#idleAt) {
      this.#idleAt = undefined;
      yield [];
    }
  }

  /** Returns false at the deadline. It gives way to whatever ends or interrupts the loop. */
  async #waitFor(isReady: () => boolean, deadline: number): Promise<boolean> {
    const inTime = await this.#waker.until(() => this.#hasFailed || this.isOver || isReady(), deadline);
    this.#throwIfInterrupted();
    return inTime;
  }

  get #hasFailed(): boolean {
    return this.#failure !== undefined || this.#lost !== undefined || this.#committer.failure !== undefined;
  }

  #throwIfInterrupted(): void {
    if (this.#failure) throw this.#failure.error;
    this.#stop.signal.throwIfAborted();
    if (this.#lost) throw this.#lost;
    if (this.#committer.failure) throw this.#committer.failure.error;
  }

  /** Reads on after all that the member has. The feed goes on by itself, unless a poll would hand partitions over. */
  async #beginFeed(): Promise<void> {
    const { untilEnd, commitEachPage, group } = this.settings;
    if (untilEnd) await this.#ends.find(this.#stop.signal);
    const waitMs = Math.ceil(Math.min(untilEnd ? this.#ends.waitMs : pollMs, group.sessionMs / heartbeatsPerSession));
    // Without this, the feed goes on only behind a truncated page. A stream would make a commit of each message.
    const aheadWaitMs = untilEnd || commitEachPage ? 0 : waitMs;
    const generation = this.#generation;
    const { token } = this.#feed;
    const first = this.#poll(generation, token ?? "start", waitMs);
    const offsets = token ? [] : this.#progress.beyondCommit("read");
    this.#membership.forgetChanges();
    this.#feed.begin(offsets.length > 0 ? { ...first, method: "POST", body: toBody({ offsets }) } : first, (page) => {
      const mayAcknowledge = page.generation === generation || group.pattern !== undefined;
      const isInSeries = page.token && mayAcknowledge && page.revoked.length === 0;
      const goesOn = isInSeries && (page.truncated || aheadWaitMs > 0);
      return goesOn ? this.#poll(page.generation, page.token, aheadWaitMs) : undefined;
    });
  }

  #poll(generation: bigint, after: string | undefined, waitMs: number): PageRequest {
    const query = { member: this.settings.group.member, generation, after, wait_ms: waitMs };
    return { ...this.#membership.common, method: "GET", segments: this.#membership.segments("poll"), query, waitMs };
  }

  /** Returns if the feed only has to begin again. */
  #handleRefusal(cause: unknown): void {
    this.#feed.drop();
    if (!hasCode(cause, "page_unknown")) throw explainOldServer(cause, "method_not_allowed");
  }

  async *#handlePage(page: Page): Yielding {
    if (page.truncated) this.#turns.need(); // The next request leaves before the program works.
    this.#forgetRecreated(page);
    await this.#resets.reportPage(page, this.#progress, this.#stop.signal);
    if (page.generation !== this.#generation) await this.#enterGeneration(page);
    // The next poll has these messages too, and the new owner need not wait for them.
    if (page.revoked.length > 0) return yield* this.#handOver(page.revoked);
    const isAtEnd = this.settings.untilEnd && this.#ends.areReachedBy(page);
    if (this.settings.group.start) await this.#commitFirstOffsets(page);
    const count = page.left;
    if (!(yield* this.#yieldPage(page))) this.#feed.drop();
    this.#feed.handled(count - page.left);
    if (page.left === 0) {
      this.#notePageEnds(page);
      if (isAtEnd) return yield* this.#stopWithOthers();
    }
    yield* this.#yieldDueBatch();
    if (this.settings.commitEachPage || !this.#committer.runs) await this.#flush();
  }

  /** Drops the progress in deleted topics whose names the page adds again, and a commit that may have some of it. */
  #forgetRecreated({ runs }: Page): void {
    const again = runs.filter((run) => run.isAdded && this.#resets.knows(run.next));
    if (again.length === 0) return;
    const names = new Set(again.map((run) => nameOf(run.next)));
    this.#progress.forget((at) => names.has(nameOf(at)));
    this.#committer.beginAgain();
  }

  /** Forgets the partitions that are all committed, because each may now be another of the same name. */
  async #enterGeneration({ generation, continues }: Page): Promise<void> {
    // Within a series, topics have only come or gone, and that needs no commit.
    if (!continues) {
      await this.#flush();
      this.#hasOffset.clear();
    }
    this.#generation = generation;
    this.#progress.forget((at) => at.read.offset <= at.committed);
    // The commit of a first offset would cover what the member holds there.
    const { pattern } = this.settings.group;
    for (const { topic } of this.#progress.beyondCommit("read")) this.#hasOffset.add(pattern ?? topic);
  }

  /**
   * Commits the offset of the first message of each topic. In one that has appeared since the join, the group has no
   * offset, so if the program failed at that message, the start of its next run would skip it.
   */
  async #commitFirstOffsets({ runs }: Page): Promise<void> {
    for (const { next, first, count } of runs) {
      const name = this.settings.group.pattern ?? next.topic;
      if (count === 0 || this.#hasOffset.has(name)) continue;
      await this.#committer.commit([{ ...next, offset: first }], { signal: this.#stop.signal });
      this.#hasOffset.add(name);
    }
  }

  /**
   * Yields the messages of a page, or moves them into batches. It returns false if the rest is to be dropped, because
   * another member or another partition may be waiting.
   */
  async *#yieldPage(page: Page): AsyncGenerator<StoredRecord | StoredRecord[], boolean> {
    const { batches } = this.settings;
    while (page.left > 0) {
      if (this.#open.length === 0 && !this.#hasRoom) {
        await this.#waitForRoom();
        if (this.#groupHasChanged) return false;
      }
      if (!batches) yield* this.#yield(this.#read(page), page);
      else if (this.#fillBatch(page, batches.size, batches.waitMs)) yield* this.#yieldOpenBatch();
      else break;
      if (this.#groupHasChanged || this.#feed.isStale(page)) return false;
    }
    return true;
  }

  #read(page: Page): StoredRecord {
    const record = page.take();
    this.#progress.read(record);
    return record;
  }

  get #groupHasChanged(): boolean {
    return this.#membership.hasChangedSince(this.#generation);
  }

  /** Another record or batch may be unfinished. */
  get #hasRoom(): boolean {
    return this.#progress.hasRoom(this.settings.batches?.size ?? 1, this.settings.maxUnfinished);
  }

  async #waitForRoom(): Promise<void> {
    while (!(await this.#waitFor(() => this.#hasRoom || this.#groupHasChanged, performance.now() + warnEveryMs))) {
      this.warn("the loop waits, because maxUnfinished records follow one that has had neither done() nor fail()");
    }
  }

  /** Tells whether the page has filled the open batch. */
  #fillBatch(page: Page, size: number, waitMs: number): boolean {
    const batch = this.#open;
    if (batch.length === 0) this.#dueAt = performance.now() + waitMs;
    while (batch.length < size && page.left > 0) batch.push(this.#read(page));
    return batch.length === size;
  }

  /** It first lets the pages in that have arrived, or a stream would make a batch of each message. */
  async *#yieldDueBatch(): Yielding {
    if (performance.now() >= this.#dueAt && this.#feed.waiting === 0) yield* this.#yieldOpenBatch();
  }

  async *#yieldOpenBatch(): Yielding {
    const batch = this.#open;
    if (batch.length === 0) return;
    this.#open = []; // The program may keep the batch.
    yield* this.#yield(batch);
  }

  /** Gives the loop's body a batch, or a record of a page. Only a body that asks for more has accepted that. */
  async *#yield(item: StoredRecord | StoredRecord[], page?: Page): Yielding {
    this.#committer.beginIfDue(); // A program that computes lets no timer run.
    await this.#turns.give();
    await this.#membership.confirm(this.#stop.signal);
    this.#throwIfInterrupted();
    this.#progress.yield();
    this.#yieldedAt = performance.now();
    this.#current = page;
    this.#idleAt = undefined;
    yield item;
    this.#current = undefined;
    if (this.#failure) throw this.#failure.error;
    this.#accept();
    if ((!page && this.settings.autoDone) || this.#committer.isBehind) await this.#flush();
    this.#throwIfInterrupted();
  }

  #accept(): void {
    this.#progress.accept();
    this.#committer.soon(this.#yieldedAt);
  }

  /**
   * Returns the record that `run` would yield next, if that needs no wait: to resume a generator costs more than to
   * make a record. It leaves all that depends on time to `run`, which goes on whenever the event loop is due for a
   * turn. The caller must have received all that it has asked for.
   */
  takeAtOnce(): StoredRecord | undefined {
    const page = this.#current;
    if (!page || page.left === 0 || this.isOver || this.#hasFailed || !this.#hasRoom) return undefined;
    const now = performance.now();
    if (now >= this.#turns.dueAt) return undefined;
    this.#accept();
    const record = this.#read(page);
    this.#progress.yield();
    this.#yieldedAt = now;
    return record;
  }

  /** Counts deleted messages after the last one of a page as read, or the group would seem to lag for ever. */
  #notePageEnds({ runs }: Page): void {
    for (const { next, committed } of runs) {
      this.#progress.noteCommit(next, committed);
      if (!this.settings.autoCommit || next.offset === (this.#progress.find(next)?.read.offset ?? committed)) continue;
      this.#progress.skip(next, committed);
      this.#committer.soon();
    }
  }

  // Handing over

  /** Finishes with the partitions that the next poll gives up. */
  async *#handOver(revoked: TopicPartition[]): Yielding {
    this.#feed.drop();
    yield* this.#settle(revoked);
    const names = new Set(revoked.map(nameOf));
    const isRevoked = (place: TopicPartition) => names.has(nameOf(place));
    // The program may have used `op.commit`. If this request fails, the records count as not committed.
    if (this.#progress.beyondCommit("yielded").some(isRevoked)) {
      const partitions = await this.#membership.describe(this.#stop.signal).catch(() => []);
      for (const p of partitions.filter(isRevoked)) this.#progress.noteCommit(p, p.committed);
    }
    this.#noteRepeats(this.#progress.forget(isRevoked), "partitions go to another member");
  }

  /** Yields the open batch, waits for the records of some partitions or of all, and commits. */
  async *#settle(partitions?: TopicPartition[]): Yielding {
    yield* this.#yieldOpenBatch();
    await this.#waitForRecords(partitions);
    this.#throwIfInterrupted();
    await this.#flush();
  }

  /** Waits until the records are done, the hand-over's time is over, or something has failed. */
  async #waitForRecords(partitions: TopicPartition[] = this.#progress.beyondCommit("yielded")): Promise<void> {
    const { handOverMs } = this.settings;
    const awaited = partitions.flatMap((place) => this.#progress.find(place) ?? []);
    const areDone = () => {
      while (awaited.at(-1)?.isAwaited === false) awaited.pop();
      return awaited.length === 0 || this.#hasFailed;
    };
    if (await this.#waker.until(areDone, performance.now() + handOverMs)) return;
    const late = nameOf(awaited.at(-1) as TopicPartition);
    this.warn(`a record of ${late} is not done after ${handOverMs} ms, so it and those after it may come again`);
    for (const at of awaited) at.awaited = 0n;
  }

  // Leaving

  /**
   * Is for a member at its own ends. It stops once the partitions of the others are at theirs too. One that has yet to
   * commit does not wait for that, or two might wait for ever.
   */
  async *#stopWithOthers(): Yielding {
    const { signal } = this.#stop;
    yield* this.#settle();
    if (this.#progress.beyondCommit("yielded").length === 0) {
      const gaps = await this.#ends.checkOthers(signal);
      if (this.#ends.othersLeft) return await this.#committer.commit(gaps, { signal });
    }
    this.#hasReachedEnds = true;
  }

  /** Commits what is done, and leaves. */
  async #finish(): Promise<void> {
    this.isOver = true;
    this.#feed.drop();
    await this.#waitForRecords();
    const signal = AbortSignal.timeout(cleanupMs);
    try {
      await this.#commitLast(signal);
    } finally {
      this.#committer.stop();
      await this.#membership.leave(signal);
      this.#hasLeft = true;
    }
    if (this.#failure?.isThrown === false) this.fail(this.#failure.error);
  }

  async #commitLast(signal: AbortSignal): Promise<void> {
    if (!this.settings.autoCommit || this.#lost) return;
    await this.#committer
      .flush(signal)
      .catch((error) => this.#resets.reportIn(error, this.#progress).then(() => Promise.reject(error)))
      .catch((error) => this.warn("the last commit was not confirmed, so handled messages may come again", error));
  }

  /** Is the automatic commit that the loop waits for. */
  async #flush(): Promise<void> {
    if (this.#lost) throw this.#lost;
    if (this.settings.autoCommit) await this.#committer.flush(this.#stop.signal);
  }

  // What the program asks for

  stop(): void {
    this.isOver = true;
    this.#stop.abort();
    this.#feed.drop();
    this.#waker.wake();
  }

  /** A loop has only one error, so a further one is a warning. */
  fail(error: unknown): void {
    if (this.#failure || this.#hasLeft) this.warn("a record has failed, and will come again", error);
    this.#failure ??= { error, isThrown: false };
    this.#waker.wake();
  }

  markDone(records: readonly Offset[]): void {
    for (const record of records) this.#progress.markDone(record);
    this.#committer.soon();
    this.#waker.wake();
  }

  async commitForProgram(): Promise<void> {
    if (this.#lost) throw this.#lost;
    const offsets = this.#progress.beyondCommit(this.settings.autoDone ? "yielded" : "done");
    const forgotten = this.#forgotten;
    this.#forgotten = undefined;
    try {
      await outlast(this.#stop.signal, cleanupMs, (signal) => this.#committer.commit(offsets, { signal, write: true }));
    } catch (error) {
      if (hasCode(error, ...partitionsLost)) this.#lost = error;
      else this.#forgotten ??= forgotten;
      await this.#resets.reportIn(error, this.#progress).finally(() => this.#waker.wake());
      throw error;
    }
    if (forgotten) throw forgotten;
  }
}
