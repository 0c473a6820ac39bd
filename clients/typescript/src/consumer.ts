/// <reference lib="esnext.disposable" preserve="true" />
import { AyderError } from "./errors.js";
import { Member, type Settings } from "./member.js";
import type { Group } from "./membership.js";
import type { ResetOptions } from "./resets.js";
import type { Transport } from "./transport.js";
import { type Abortable, asyncDispose, positive, randomID, type StoredRecord, wrongType } from "./values.js";

/**
 * Stands for all topics that match and that the token may read, as in `consume({ pattern: "orders.*" }, group)`. A star
 * is any run of characters. A new topic is read from its first message, even if it was created between two runs:
 * `start` counts only while the group has no offset in any of them. Topics that end in ".dead" never match.
 */
export interface Pattern {
  pattern: string;
}

/** What a member reads. */
export type Topics = string | string[] | Pattern;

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
  /**
   * Commits after each page of up to 1,000 records, and waits for that before it goes on. By default, handled records
   * are committed in the background, within about 0.2 seconds. Batches are always committed one by one.
   */
  commitEachPage?: boolean;
  /**
   * If false, only `done()` finishes a record, and a partition is committed up to its oldest record that is not done.
   * That is for programs that pass records on without waiting, as to a pool or through Node's `pipeline`.
   */
  autoDone?: boolean;
  /**
   * The loop waits while there are so many records from the oldest unfinished ones on. A crash repeats them. The
   * default is 1,000.
   */
  maxUnfinished?: number;
  /**
   * How long the member waits for unfinished records before it gives up their partition, or leaves. The default is 30
   * seconds.
   */
  handOverMs?: number;
}

export interface BatchOptions extends ConsumeOptions {
  /** A batch has at most this many records. The default is 100. */
  size?: number;
  /** A batch that is not full is yielded this long after its first record came. The default is a second. */
  waitMs?: number;
  /** An empty batch is yielded when the loop has waited this long for a first record. By default, none is empty. */
  idleTimeoutMs?: number;
}

/**
 * The records or batches of a group's member. It joins when the first is asked for, and leaves when its loop ends. A
 * later loop joins again and begins with what is unfinished, unless `return()` or the signal has closed the consumer.
 * Once it has thrown or reached its ends, only a `for await` begins such a loop, and `next()` says that it is done.
 */
export interface Consumer<T = StoredRecord> extends AsyncGenerator<T, void>, AsyncDisposable {
  /**
   * Commits all that the latest loop has yielded, also the current record or batch, and also after the loop. Without
   * `autoDone`, it commits only what is done and follows nothing unfinished. If it throws, some of that may come again.
   */
  commit(): Promise<void>;
}

/** What `done()` needs of a record. A copy from another thread will do. */
type Place = Pick<StoredRecord, "topic" | "partition" | "offset" | "history">;

/** The consumer that a client returns. */
export interface GroupConsumer<T = StoredRecord> extends Consumer<T> {
  /**
   * Finishes a record or several, in any order. It needs `autoDone: false`. A record whose partition has gone to
   * another member, or whose offset now has another message, is ignored. What is done after the loop has left is
   * committed only by `commit()`.
   */
  done(records: Place | readonly Place[]): void;
  /**
   * Makes the loop throw an error, for a record that will never be done. The loop commits what is done, and waits for
   * no other record. If it has ended already, `onWarning` is told.
   */
  fail(error: unknown): void;
}

function toStart(start: ConsumeOptions["start"] = "earliest"): Group["start"] {
  if (start === "earliest") return undefined;
  if (start === "latest") return start;
  if (start instanceof Date && !Number.isNaN(start.getTime())) return { ts_ms: Math.max(0, start.getTime()) };
  throw new TypeError(`start must be "earliest", "latest" or a valid Date, not ${start}`);
}

function duration(name: string, ms: number): number {
  if (typeof ms === "number" && ms >= 0) return ms;
  throw new RangeError(`${name} must be a number of at least 0`);
}

const isPattern = (topics: Topics): topics is Pattern => "pattern" in Object(topics);

export function settingsOf(topics: Topics, name: string, options: ConsumeOptions): Settings {
  if (typeof options !== "object") throw wrongType("the options", "an object", options);
  const { member = randomID(), sessionMs = 10_000 } = options; // An id of its own makes a join safe to repeat.
  const { signal, untilEnd, commitEachPage, maxUnfinished = 1000, handOverMs = 30_000 } = options;
  if (options.autoDone === false && commitEachPage) {
    throw new TypeError("with autoDone: false, maxUnfinished and not commitEachPage limits what a crash repeats");
  }
  const reads = isPattern(topics) ? { topics: [], pattern: topics.pattern } : { topics: [topics].flat() };
  return {
    group: { name, ...reads, member, sessionMs, start: toStart(options.start) },
    signal,
    untilEnd,
    commitEachPage,
    onReset: (reset) => options.onReset?.(reset),
    autoCommit: options.autoCommit !== false,
    autoDone: options.autoDone !== false,
    maxUnfinished: positive("maxUnfinished", maxUnfinished),
    handOverMs: duration("handOverMs", handOverMs),
  };
}

export function batchesOf({ size = 100, waitMs = 1000, idleTimeoutMs = Infinity }: BatchOptions): Settings["batches"] {
  if (!(typeof idleTimeoutMs === "number" && idleTimeoutMs > 0)) throw new RangeError("idleTimeoutMs must be above 0");
  return { size: positive("size", size), waitMs: duration("waitMs", waitMs), idleTimeoutMs };
}

/** The iterator of one `for await`. Its end leaves the group, and does not close the consumer. */
class Loop<T> implements AsyncGenerator<T, void> {
  /** So many `for await` have begun with it. */
  users = 0;
  /** The program has ended it, and not an error or its ends. */
  isBrokenOff = false;
  readonly #items: AsyncGenerator<T, void>;
  /** So many calls of `next` have not returned. */
  #waiting = 0;
  #hasWarned = false;

  constructor(
    readonly member: Member,
    before?: Promise<unknown>,
  ) {
    this.#items = member.run(before) as AsyncGenerator<T, void>;
  }

  next(): Promise<IteratorResult<T, void>> {
    const value = this.#waiting === 0 ? (this.member.takeAtOnce() as T | undefined) : undefined;
    if (value) return Promise.resolve({ value, done: false });
    if (this.#waiting > 0) this.#warnOfOverlap();
    this.#waiting++;
    return this.#items.next().finally(() => this.#waiting--);
  }

  /** Loops that share the consumer have a warning of their own. */
  #warnOfOverlap(): void {
    if (this.#hasWarned || this.users > 1 || !this.member.settings.autoDone || this.member.isOver) return;
    this.#hasWarned = true;
    this.member.warn(
      "calls of next() overlap, as after Promise.race, so the earlier call's record counts as done even if nothing " +
        "handles it; to wait with a timeout, use batches() with idleTimeoutMs",
    );
  }

  return(): Promise<IteratorResult<T, void>> {
    this.isBrokenOff ||= !this.member.isOver;
    this.member.stop(); // A generator would first wait for the record that has been asked for.
    return this.#items.return();
  }

  async throw(error: unknown): Promise<never> {
    await this.return();
    throw error;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [asyncDispose](): Promise<void> {
    await this.return();
  }
}

export function consumer<T>(transport: Transport, settings: Settings): GroupConsumer<T> {
  let loop = new Loop<T>(new Member(transport, settings));
  let { member } = loop; // The program's records are this one's until it has left, even if the next loop is waiting.
  let isClosed = false;
  const running = () => {
    if (loop.member.isOver && !isClosed && !settings.signal?.aborted) {
      const next = new Member(transport, settings);
      const left = loop.return().finally(() => {
        member = next;
      });
      loop = new Loop(next, left);
    }
    return loop;
  };
  const closed = () => {
    isClosed = true;
    return loop;
  };
  return {
    [Symbol.asyncIterator]() {
      if (++running().users === 2 && settings.autoDone && !loop.member.isOver) {
        loop.member.warn("loops share a consumer, so each commits the others' unfinished records; use autoDone: false");
      }
      return loop;
    },
    next: () => (loop.isBrokenOff ? running() : loop).next(),
    return: () => closed().return(),
    throw: (error) => closed().throw(error),
    [asyncDispose]: () => closed()[asyncDispose](),
    commit: () => member.commitForProgram(),
    fail: (error) => member.fail(error ?? new AyderError("the program has called fail() without an error")),
    done(records) {
      if (settings.autoDone) throw new TypeError("done() needs autoDone: false");
      const list: readonly Place[] = Array.isArray(records) ? records : [records];
      if (list.some((record) => typeof record?.offset !== "bigint")) {
        throw wrongType("what is done", "a record or an array of records", records);
      }
      member.markDone(list);
    },
  };
}
