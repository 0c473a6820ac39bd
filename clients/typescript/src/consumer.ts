/// <reference lib="esnext.disposable" preserve="true" />
import { type JoinRequest, Member } from "./member.js";
import type { Progress } from "./progress.js";
import { type Batching, Reader } from "./reader.js";
import type { ResetOptions } from "./resets.js";
import type { Transport } from "./transport.js";
import { type Abortable, randomID, type StoredRecord, wrongType } from "./values.js";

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

export const singly: Batching<StoredRecord> = {
  size: 1,
  waitMs: 0,
  commitsEach: false,
  take: (progress) => progress.take(),
};

export function inBatches({ size = 100, waitMs = 1000 }: BatchOptions): Batching<StoredRecord[]> {
  if (!Number.isInteger(size) || size < 1) throw new RangeError("size must be a whole number of at least 1");
  if (typeof waitMs !== "number" || !(waitMs >= 0)) throw new RangeError("waitMs must be a number of at least 0");
  const take = (progress: Progress) => {
    const batch: StoredRecord[] = [];
    while (batch.length < size && progress.held > 0) batch.push(progress.take());
    return batch;
  };
  return { size, waitMs, commitsEach: true, take };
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
  const resume = items.next.bind(items);
  let waiting = 0;
  const next: typeof resume = () => {
    const value = waiting === 0 ? reader.takeAtOnce() : undefined;
    if (value) return Promise.resolve({ value, done: false });
    waiting++;
    return resume().finally(() => waiting--);
  };
  const finish = items.return.bind(items);
  const close: typeof finish = (value) => {
    reader.stop.abort(); // A generator would first wait for the record that has been asked for.
    return finish(value);
  };
  return Object.assign(items, {
    next,
    return: close,
    commit: () => reader.commit(),
    [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]: async () => void (await close()),
  });
}
