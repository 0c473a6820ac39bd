import type { Member } from "./member.js";
import type { Polled } from "./poller.js";
import { nameOf, type Offset } from "./progress.js";

/** Tells when a group has read all that was there when one of its members began. */
export class Ends {
  #ends = new Map<string, bigint>();
  /** The ends are whole only if it was a member when it asked for them, which the next poll shows. */
  #areWhole = false;
  /** The member has fetched its own partitions up to here. */
  readonly #own = new Map<string, Offset>();
  /** In these, that is before the end. */
  readonly #unfinished = new Set<string>();

  constructor(readonly member: Member) {}

  /** Is called before each poll. */
  async find(signal: AbortSignal): Promise<void> {
    if (!this.#areWhole) this.#ends = new Map((await this.member.groupOffsets(signal)).map((p) => [nameOf(p), p.end]));
  }

  /** Is called with each page. It tells whether the member has now fetched all of its own partitions. */
  areReachedBy({ runs, continues, truncated }: Polled): boolean {
    this.#areWhole = true;
    if (!continues) {
      this.#own.clear();
      this.#unfinished.clear();
    }
    for (const { next } of runs) {
      const name = nameOf(next);
      this.#own.set(name, next);
      if (next.offset < (this.#ends.get(name) ?? 0n)) this.#unfinished.add(name);
      else this.#unfinished.delete(name);
    }
    return !truncated || this.#unfinished.size === 0;
  }

  /** So a run that follows a crashed one waits for the dead member's partitions, and does not end with nothing. */
  async othersAreDone(signal: AbortSignal): Promise<boolean> {
    const ends = new Map([...this.#ends].filter(([name]) => !this.#own.has(name)));
    if (ends.size === 0) return true;
    const groupOffsets = await this.member.groupOffsets(signal);
    if (groupOffsets.every((p) => p.committed === p.end || p.committed >= (ends.get(nameOf(p)) ?? 0n))) return true;
    // All its messages are committed, so only deleted ones are left. No manual commit covers those, and others wait.
    const committed = new Map(groupOffsets.map((p) => [nameOf(p), p.committed]));
    const gaps = [...this.#own.values()].filter((end) => end.offset > (committed.get(nameOf(end)) ?? 0n));
    if (gaps.length > 0) await this.member.commit(gaps, { signal });
    return false;
  }
}
