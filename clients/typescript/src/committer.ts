import { abortable } from "./abort.js";
import { UnavailableError } from "./errors.js";
import type { Member } from "./member.js";
import type { Progress, Stage } from "./progress.js";
import type { Call } from "./transport.js";

/** A background commit begins this long after its first record was yielded. It leaves a timer 10 ms to be late. */
const delayMs = 90;
/** It then waits this long on the server for another write to share. */
const lingerMs = 100;

interface BackgroundCommit {
  readonly abort: AbortController;
  readonly lingers: boolean;
  /** A later commit covers it, so its outcome no longer matters. */
  isOvertaken: boolean;
  done?: Promise<void>;
}

/** Commits a member's progress: in the background, one commit at a time, or while the caller waits. */
export class Committer {
  /** A background commit has failed with this, and no later one has made up for it. */
  failure?: { error: unknown };
  /** Something is handled that no commit covers yet, and one should begin at this time. */
  #dueAt?: number;
  #timer?: ReturnType<typeof setTimeout>;
  #running?: BackgroundCommit;

  constructor(
    readonly member: Member,
    readonly progress: Progress,
    readonly onFailure: (error: unknown) => void,
  ) {}

  /**
   * Has what is handled committed soon. The time counts from the yield, because after a record that took long, the next
   * may keep timers from running.
   */
  schedule(yieldedAt: number): void {
    if (this.#dueAt !== undefined) return;
    this.#dueAt = yieldedAt + delayMs;
    const start = () => {
      this.#dueAt = 0;
      this.startIfDue();
    };
    this.#timer = setTimeout(start, Math.max(0, this.#dueAt - performance.now()));
  }

  startIfDue(): void {
    if (this.#dueAt !== undefined && this.#dueAt <= performance.now()) this.start(true);
  }

  /** Begins to commit what is handled, unless a commit is under way. */
  start(lingers: boolean): void {
    if (this.failure || this.#running?.isOvertaken === false) return;
    this.#unschedule();
    const offsets = this.progress.uncommitted("handled");
    if (offsets.length === 0) return;
    this.#running?.abort.abort();
    const commit: BackgroundCommit = { abort: new AbortController(), lingers, isOvertaken: false };
    this.#running = commit;
    const end = (takeEffect: () => void) => {
      if (this.#running === commit) this.#running = undefined;
      if (!commit.isOvertaken) takeEffect();
      this.startIfDue();
    };
    commit.done = this.member.commit(offsets, { signal: commit.abort.signal }, lingers ? lingerMs : undefined).then(
      () => end(() => this.progress.committed(offsets)),
      (error) => end(() => this.#fail(error)),
    );
  }

  /** Begins again if a commit has used up its time for retries, and tells whether it has. */
  retryAfterOutage(): boolean {
    if (!(this.failure?.error instanceof UnavailableError)) return false;
    this.failure = undefined;
    this.start(false);
    return true;
  }

  #fail(error: unknown): void {
    this.failure = { error };
    this.onFailure(error);
  }

  #unschedule(): void {
    clearTimeout(this.#timer);
    this.#dueAt = undefined;
  }

  /** Waits for the commit that is under way, unless it lingers: another one is then faster. */
  async settle(signal: AbortSignal): Promise<void> {
    const commit = this.#running;
    if (commit?.done && !commit.lingers && !commit.isOvertaken) await abortable(commit.done, signal);
  }

  /** Commits a stage at once, and waits for that. */
  async commit(stage: Stage, call: Pick<Call, "signal" | "write">): Promise<void> {
    const offsets = this.progress.uncommitted(stage);
    if (offsets.length === 0) return;
    this.#unschedule();
    if (this.#running) this.#running.isOvertaken = true; // To abort it would close its connection.
    await this.member.commit(offsets, call);
    this.progress.committed(offsets);
    this.failure = undefined;
  }

  /** Gives up all that it does in the background. */
  cancel(): void {
    this.#unschedule();
    this.failure = undefined;
    if (!this.#running) return;
    this.#running.isOvertaken = true;
    this.#running.abort.abort();
  }
}
