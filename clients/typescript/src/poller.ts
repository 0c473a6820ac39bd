import { hasCode, UnavailableError } from "./errors.js";
import type { Member } from "./member.js";
import type { Page } from "./page.js";
import type { Offset, Progress } from "./progress.js";

/** Any server accepts this limit on a page's messages. */
export const shortPageLimit = 1000;
/** One that has begun a series accepts this. */
export const longPageLimit = 16384;

/** A page, and how it was asked for. */
export interface Polled extends Page {
  /** It goes on after the page before, and lists only the partitions that have moved. */
  continues: boolean;
  /** If it does not, the poll has named these. */
  offsets: Offset[];
  /** The server has made it at this time or later, if it was fetched ahead. */
  askedAt?: number;
}

/** Fetches a member's pages, each after the one before, and at most one ahead. */
export class Poller {
  /** With this, the server knows where the last page has ended. */
  #token?: string;
  #ahead?: Promise<Polled>;
  #abort = new AbortController();

  constructor(
    readonly member: Member,
    readonly progress: Progress,
    readonly limit: number,
  ) {}

  /** Returns the next page, which the caller must add to the progress, or nothing if it has to be asked for again. */
  async next(waitMs: number): Promise<Polled | undefined> {
    const polling = this.#ahead ?? this.#poll(waitMs);
    this.#ahead = this.#token = undefined;
    try {
      const page = await polling;
      if (!page.revoked?.length) this.#token = page.token; // A hand-over ends the series.
      return page;
    } catch (error) {
      if (hasCode(error, "unknown_parameter") && this.member.series.isUsable) this.member.series.refused();
      else if (!hasCode(error, "page_unknown")) throw error;
    }
  }

  /**
   * The last page must have revoked nothing, since the poll names its generation. `next` throws any error, but asks
   * again if the poll has given up in an outage while the program worked: the server may be back.
   */
  fetchAhead(): void {
    const ahead = this.#poll(0, performance.now());
    this.#ahead = ahead;
    ahead.catch((error) => {
      if (error instanceof UnavailableError && this.#ahead === ahead) this.#ahead = undefined;
    });
  }

  /** Forgets the series and what is fetched ahead, and makes a poll that waits throw. */
  drop(reason?: unknown): void {
    this.#abort.abort(reason);
    this.#abort = new AbortController();
    this.#ahead = this.#token = undefined;
  }

  async #poll(waitMs: number, askedAt?: number): Promise<Polled> {
    const continues = this.#token !== undefined;
    const after = this.#token ?? (this.member.series.isUsable ? "start" : undefined);
    const offsets = continues ? [] : this.progress.uncommitted("fetched");
    const limit = continues ? this.limit : shortPageLimit;
    const page = await this.member.poll({ after, offsets, limit, waitMs }, this.#abort.signal);
    return Object.assign(page, { continues, offsets, askedAt });
  }
}
