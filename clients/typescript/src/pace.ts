/** This limits the messages of a page in JSON, and of one that is committed as a whole. */
export const pageMessages = 1000;
/** This limits those of any other. */
export const binaryPageMessages = 16384;
/** A response has what the program handles in this time. */
const paceMs = 500;
/** A limit grows at most by this factor at a time. */
const growth = 4;
const pageBytesFirst = 32 << 10;
const pageBytesMin = 8 << 10;
const pageBytesMax = 4 << 20;
/** A page should arrive within this time, and a quarter of the session, because heartbeats share its line. */
const pageMsMax = 1000;

/** Knows how much the feed may ask for: what the program handles in good time, and what the line carries in it. */
export class Pace {
  messages = pageMessages;
  bytes = pageBytesFirst;
  /** A batch may take as long however small it is, so the limit stays above its size. */
  readonly #least: number;
  readonly #most: number;
  readonly #withinMs: number;
  /** These count from when the limit was set. */
  #handled = 0;
  #busyMs = 0;

  constructor(sessionMs: number, least: number, most: number) {
    this.#least = least;
    this.#most = most;
    this.#withinMs = Math.min(pageMsMax, sessionMs / 4);
    this.#setLimit(pageMessages);
  }

  #setLimit(messages: number): void {
    this.messages = Math.floor(Math.min(Math.max(messages, this.#least), this.#most));
  }

  /**
   * Is told how long the program has taken for some messages. The limit grows in steps, because a quick program may
   * only be between two pauses, and each of those makes stale all that it has asked for.
   */
  note(messages: number, ms: number): void {
    this.#handled += messages;
    this.#busyMs += ms;
    if (this.#busyMs < paceMs && this.#handled < this.messages) return;
    this.#setLimit(Math.min((this.#handled * paceMs) / Math.max(this.#busyMs, 1), growth * this.messages));
    this.#handled = this.#busyMs = 0;
  }

  /** Is told how much of a response has come in what time, and whether that was all. */
  measure(bytes: number, ms: number, isWhole: boolean, isStream: boolean): void {
    if (isWhole && bytes < this.bytes / 2) return; // A short page says little about the line.
    const wanted = isWhole ? Math.min((bytes * this.#withinMs) / Math.max(ms, 1), growth * this.bytes) : this.bytes / 2;
    const least = isStream ? this.bytes : pageBytesMin; // It waits for messages, so its time shows no slow line.
    this.bytes = Math.floor(Math.max(least, Math.min(wanted, pageBytesMax)));
  }
}
