import type { Membership } from "./membership.js";
import type { Page } from "./page.js";
import { nameOf, type Offset } from "./progress.js";

/** A member that is at its own ends asks this often whether the others are. */
const othersEveryMs = 200;

/** Knows where a loop with `untilEnd` stops. */
export class Ends {
  /** Its own partitions were at their ends, but not all. */
  othersLeft = false;
  #all = new Map<string, bigint>();
  /** They are whole only for a member, which the next page shows. */
  #areCertain = false;
  /** The pages so far end here in the member's partitions. */
  readonly #own = new Map<string, Offset>();
  /** In these, that is before the end. */
  readonly #behind = new Set<string>();

  constructor(readonly membership: Membership) {}

  /** Asks where the partitions end now, unless that is known. */
  async find(signal: AbortSignal): Promise<void> {
    if (!this.#areCertain) this.#all = new Map((await this.membership.describe(signal)).map((p) => [nameOf(p), p.end]));
  }

  /** A poll may wait this long. */
  get waitMs(): number {
    return this.othersLeft ? othersEveryMs : 0;
  }

  /** Notes where a page ends, and tells whether that is the end in each of the member's partitions. */
  areReachedBy({ runs, removed, continues, truncated }: Page): boolean {
    this.#areCertain = true;
    if (!continues) {
      this.#own.clear();
      this.#behind.clear();
    }
    for (const name of removed.map(nameOf)) {
      this.#all.delete(name);
      this.#own.delete(name);
      this.#behind.delete(name);
    }
    for (const { next } of runs) {
      const name = nameOf(next);
      this.#own.set(name, next);
      if (next.offset < (this.#all.get(name) ?? 0n)) this.#behind.add(name);
      else this.#behind.delete(name);
    }
    return !truncated || this.#behind.size === 0;
  }

  /**
   * Sets `othersLeft`. Their owner may have died, and the partitions would then come to this member.
   *
   * It returns where the member's pages end beyond the group's offsets. With all their messages committed, only deleted
   * ones are there. No manual commit covers those, and the other members would wait for them.
   */
  async checkOthers(signal: AbortSignal): Promise<Offset[]> {
    this.othersLeft = false;
    if ([...this.#all.keys()].every((name) => this.#own.has(name))) return [];
    const gaps: Offset[] = [];
    for (const p of await this.membership.describe(signal)) {
      const own = this.#own.get(nameOf(p));
      if (!own) this.othersLeft ||= p.committed < p.end && p.committed < (this.#all.get(nameOf(p)) ?? 0n);
      else if (own.offset > p.committed) gaps.push(own);
    }
    return gaps;
  }
}
