import { isOutage } from "./classify.js";
import type { Offset, Progress } from "./progress.js";
import type { Resets } from "./resets.js";
import type { Call, Query } from "./transport.js";
import type { Waker } from "./waker.js";

/** A background commit begins this long after its first record. It leaves a timer 10 ms to be late. */
const delayMs = 90;
/** It then waits this long on the server for another write to share. */
const lingerMs = 100;
const overdueMs = 1000;

type CommitCall = Pick<Call, "signal" | "write">;

interface BackgroundCommit {
  readonly abort: AbortController;
  /** Another commit has taken its place, so its outcome no longer matters. */
  isOvertaken: boolean;
}

/** Commits what is done: in the background, one request at a time, or while the caller waits. */
export class Committer {
  /** It commits in the background. */
  runs = false;
  /** A background commit has failed with this. None follows until another commit has made up for it. */
  failure?: { error: unknown };
  /** Something is done that no commit covers yet, and one should begin at this time. */
  #dueAt?: number;
  #timer?: ReturnType<typeof setTimeout>;
  #running?: BackgroundCommit;

  constructor(
    readonly progress: Progress,
    readonly resets: Resets,
    readonly waker: Waker,
    readonly send: (offsets: Offset[], call: CommitCall, query?: Query) => Promise<unknown>,
  ) {}

  start(): void {
    this.runs = true;
  }

  /** Gives up the commit that is under way, and forgets a failure. */
  stop(): void {
    this.runs = false;
    this.failure = undefined;
    this.#overtake();
    this.#running?.abort.abort();
  }

  /**
   * The loop should wait for a commit. A program that computes leaves the background too few turns. And if a commit has
   * used up its time for retries while the program worked, the server may be back.
   */
  get isBehind(): boolean {
    if (this.failure) return isOutage(this.failure.error);
    return performance.now() - (this.#dueAt ?? Infinity) > overdueMs;
  }

  /**
   * Has what is done committed in the background. A loop counts the time from the yield, because after a record that
   * took long, the next may keep timers from running.
   */
  soon(since?: number): void {
    if (!this.runs || this.#dueAt !== undefined) return;
    this.#dueAt = (since ?? performance.now()) + delayMs;
    const begin = () => {
      this.#dueAt = Math.min(this.#dueAt ?? 0, performance.now()); // A timer can be a little early.
      this.beginIfDue();
    };
    this.#timer = setTimeout(begin, Math.max(0, this.#dueAt - performance.now()));
  }

  beginIfDue(): void {
    if (this.#dueAt === undefined || this.#dueAt > performance.now()) return;
    if (this.failure || this.#running?.isOvertaken === false) return;
    this.#overtake();
    const offsets = this.progress.beyondCommit("done");
    if (offsets.length > 0) void this.#commitInBackground(offsets);
  }

  async #commitInBackground(offsets: Offset[]): Promise<void> {
    this.#running?.abort.abort();
    const commit: BackgroundCommit = { abort: new AbortController(), isOvertaken: false };
    this.#running = commit;
    try {
      // Nobody waits for this commit, so the server may let it share another's write.
      await this.send(offsets, { signal: commit.abort.signal }, { linger_ms: lingerMs });
      if (!commit.isOvertaken) this.#noteCommit(offsets);
    } catch (error) {
      if (!commit.isOvertaken) this.failure = { error };
      this.waker.wake();
    }
    if (this.#running === commit) this.#running = undefined;
    this.beginIfDue();
  }

  /** The commit that is under way is not aborted, because that would close its connection. */
  #overtake(): void {
    clearTimeout(this.#timer);
    this.#dueAt = undefined;
    if (this.#running) this.#running.isOvertaken = true;
  }

  /** Ignores the outcome of the background's commit, and has another follow. */
  beginAgain(): void {
    this.#overtake();
    this.soon();
  }

  /** Commits what is done, and waits for that. */
  flush(signal: AbortSignal): Promise<void> {
    return this.commit(this.progress.beyondCommit("done"), { signal });
  }

  /** Overtakes the background's commit, and waits for its own. */
  async commit(offsets: Offset[], call: CommitCall): Promise<void> {
    if (offsets.length > 0) {
      this.#overtake();
      await this.send(offsets, call).finally(() => this.soon());
      this.#noteCommit(offsets);
    }
    this.failure = undefined;
  }

  #noteCommit(offsets: Offset[]): void {
    for (const at of offsets) {
      this.progress.noteCommit(at, at.offset);
      this.resets.noteCommit(at);
    }
  }
}
