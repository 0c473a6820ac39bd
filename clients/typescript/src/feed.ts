import { isOutage } from "./classify.js";
import { Bandwidth } from "./compression.js";
import { Fallback } from "./fallback.js";
import { Trial } from "./format.js";
import { type Pace, pageMessages } from "./pace.js";
import { isStream, type Page, pagesIn, pageTypes } from "./page.js";
import { type Call, pathOf, type Query, type Transport } from "./transport.js";
import { Waker } from "./waker.js";

/** This long after a page has arrived, its rest is dropped. */
const staleAfterMs = 2000;
/** A response goes on for this long, until that is known to arrive in time. */
const streamMsFirst = 100;
const streamMsMax = 3000;
/**
 * The feed polls for a while after a stream was held back. A blocked event loop holds one back just as a proxy does, so
 * that time is short at first, and grows only if the next stream is late too.
 */
const bufferedMsFirst = 1000;
const bufferedMsMax = 600_000;
const growth = 4;

/** A request for pages, to which the feed adds the limits. */
export interface PageRequest extends Omit<Call, "path"> {
  segments: string[];
  query: Query;
}

/** Returns the request for what follows a page, or nothing if the loop has to handle that page first. */
type Following = (page: Page) => PageRequest | undefined;

/** All that belongs to the feed from one `begin` on. What arrives after a drop goes to an object that nobody reads. */
class Supply {
  readonly abort = new AbortController();
  readonly pages: Page[] = [];
  /** It is told when a page is taken. */
  readonly room = new Waker();
  hasEnded = false;
  /** It comes after the pages. */
  failure?: { error: unknown };
}

/** Finds out whether pages of a response were held back. One was late if a later one has taken much less time. */
class Arrivals {
  count = 0;
  last?: Page;
  isLate = false;
  /** The first page was sent at this time, by the page that has taken longest. */
  #began = -Infinity;

  note(page: Page): void {
    const began = page.arrivedAt - page.sentMs;
    this.#began = Math.max(this.#began, began);
    this.isLate ||= this.#began - began > streamMsFirst / 2;
    this.last = page;
    this.count++;
  }
}

/** Gets a loop's pages in the background, from streams or polls, and is at most one response ahead of the loop. */
export class Feed {
  /** It is that of the last page that was taken, if that is in a series and nothing was dropped since. */
  token?: string;
  #supply?: Supply;
  #takenAt = 0;
  #streamMs = streamMsFirst;
  #bufferedMs = bufferedMsFirst;
  readonly #onlyPolls = new Fallback();
  readonly #bandwidth = new Bandwidth();
  /** The last page has expanded by this factor. */
  #ratio = 1;

  constructor(
    readonly transport: Transport,
    readonly pace: Pace,
    readonly waker: Waker,
  ) {}

  /** It has to begin. So it is if an outage has ended it while the program worked, because the server may be back. */
  get isIdle(): boolean {
    if (!this.#supply) return true;
    const { hasEnded, pages, failure } = this.#supply;
    return hasEnded && pages.length === 0 && (!failure || isOutage(failure.error));
  }

  /** It has a page, or has ended. */
  get isReady(): boolean {
    return this.waiting > 0 || this.#supply?.hasEnded !== false;
  }

  get waiting(): number {
    return this.#supply?.pages.length ?? 0;
  }

  /** It must be idle. */
  begin(first: PageRequest, next: Following): void {
    const supply = new Supply();
    const end = (failure?: Supply["failure"]) => {
      supply.hasEnded = true;
      supply.failure = failure;
      this.waker.wake();
    };
    this.#supply = supply;
    this.#run(supply, first, next).then(
      () => end(),
      (error) => end({ error }),
    );
  }

  /** Returns the next page, or else why the feed has ended. It may have neither. */
  take(): { page?: Page; failure?: { error: unknown } } {
    const page = this.#supply?.pages.shift();
    if (!page) return { failure: this.#supply?.failure };
    page.continues = this.token !== undefined;
    this.token = page.token;
    this.#takenAt = performance.now();
    this.#supply?.room.wake();
    return { page };
  }

  /** Is told how many messages the program has had since the last page was taken. */
  handled(messages: number): void {
    this.pace.note(messages, performance.now() - this.#takenAt);
  }

  /** Tells whether the last page that was taken is old, and a rest of it or more than one further page is left. */
  isStale(page: Page): boolean {
    return performance.now() - page.arrivedAt >= staleAfterMs && (page.left > 0 || this.waiting > 1);
  }

  /** Gives up the series and all that is under way. */
  drop(): void {
    if (this.#supply?.hasEnded === false) this.#supply.abort.abort();
    this.#supply = this.token = undefined;
  }

  /** Makes one request after another. High limits and streams are for binary pages, so it first sees one arrive. */
  async #run(supply: Supply, first: PageRequest, next: Following): Promise<void> {
    let isBinary = false;
    for (let request: PageRequest | undefined = first; request;) {
      const limit = isBinary ? this.pace.messages : Math.min(this.pace.messages, pageMessages);
      const streams = isBinary && Boolean(request.waitMs) && !this.#onlyPolls.isActive;
      const query = { ...request.query, limit, stream_ms: streams ? this.#streamMs : undefined };
      const arrivals = new Arrivals();
      await this.#fetch(supply, { ...request, query }, arrivals);
      const last = arrivals.last as Page;
      if (streams) this.#fitStreams(arrivals.isLate, last.sentMs);
      await supply.room.until(() => supply.pages.length < arrivals.count);
      isBinary = last.isBinary;
      request = next(last);
    }
  }

  /** Passes on the pages of one response as they arrive. It has at least one. */
  async #fetch(supply: Supply, { segments, query, ...rest }: PageRequest, arrivals: Arrivals): Promise<void> {
    const { pace } = this;
    const trial = new Trial(this.transport.pageFormat);
    const prepare = () => {
      const isBinary = trial.choose();
      const stream = isBinary ? query.stream_ms : undefined;
      const path = pathOf(segments, { ...query, stream_ms: stream, max_bytes: pace.bytes }); // It may have shrunk.
      const compressed = isBinary && this.#bandwidth.needsCompression && { "Ayder-Compress": "gzip" };
      return { path, headers: { ...rest.headers, Accept: isBinary ? pageTypes : "application/json", ...compressed } };
    };
    const call: Call = {
      ...rest,
      ...prepare(),
      trial,
      prepare,
      signal: supply.abort.signal,
      // The next page may not shrink, so the pace is that at which this response would have come plain.
      onBody: (bytes, ms, isWhole, type) =>
        pace.measure(bytes * this.#ratio, ms * this.#ratio, isWhole, isStream(type)),
    };
    for await (const { page, bytes, wireBytes, wireMs } of this.transport.parts(call, pagesIn)) {
      if (arrivals.count === 0) trial.succeeded();
      this.#bandwidth.note(bytes, wireMs);
      this.#ratio = bytes / wireBytes;
      arrivals.note(page);
      supply.pages.push(page);
      this.waker.wake();
    }
  }

  #fitStreams(isLate: boolean, lastedMs: number): void {
    if (isLate && this.#streamMs === streamMsFirst) {
      this.#onlyPolls.begin(this.#bufferedMs);
      this.#bufferedMs = Math.min(growth * this.#bufferedMs, bufferedMsMax);
    } else if (isLate) {
      this.#streamMs = streamMsFirst; // It may have been a hitch.
    } else if (lastedMs >= this.#streamMs / 2) {
      this.#streamMs = Math.min(growth * this.#streamMs, streamMsMax);
      this.#bufferedMs = bufferedMsFirst;
    }
  }
}
