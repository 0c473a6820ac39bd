/** So many batches that are not full may leave until a round trip is known. */
const inFlightFirst = 3;
/** So many may leave while the oldest is late. */
const inFlightLate = 2;
/** Above this multiple of the fastest round trip, batches wait for each other at the server. */
const lateFactor = 2;
/** This one is more than a new connection's handshakes explain. */
const slowFactor = 4;
/** Batches that are not full are at least this far apart, so that a near server gets large ones. */
const turnMsMin = 1;
/** They are that much further apart for so many bytes of the one before, so that a busy producer's compress well. */
const turnBytes = 16 << 10;
const turnsMax = 4;

/**
 * Decides how many of a producer's batches may be in flight, and when one that is not full may leave. It affects only
 * latency and load: order and retries are the window's business. It reads no clock.
 *
 * Go and Python have the same type. client/testdata/pipelining.txt tests all three, and names the test that needs each
 * rule.
 */
export class Pipelining {
  /** So many of the oldest batches may leave. There is no slow start, because each new connection already has TCP's. */
  limit: number;
  /** A hiccup of a near server is not slow. */
  readonly #slowMsMin: number;
  /** By so many, a batch that is not full stays below `inFlightMax`. */
  #slowed = 0;
  #sentAt = -Infinity;
  #roundTripMs = 0;
  /** It is the shortest of the recent round trips, and zero until one is known. */
  #fastestMs = 0;

  constructor(
    readonly inFlightMax: number,
    readonly batchBytes: number,
    timeoutMs: number,
  ) {
    this.limit = inFlightMax;
    this.#slowMsMin = Math.max(1000, timeoutMs / 10);
  }

  /**
   * Returns how much longer a batch that is not full should fill, or Infinity to wait for a response. It is within the
   * limit, behind so many others, of which the last has `bytesBefore`. Sending it early only helps while the server
   * keeps up.
   */
  delayMs(now: number, ahead: number, oldestSentAt: number, bytesBefore: number): number {
    let limit = this.inFlightMax - this.#slowed;
    if (!this.endsBurst(bytesBefore)) {
      if (!this.#fastestMs) limit = Math.min(limit, inFlightFirst);
      else if (now - oldestSentAt > lateFactor * this.#fastestMs) limit = Math.min(limit, inFlightLate);
    }
    return ahead >= limit ? Infinity : Math.max(this.#sentAt + this.turnMs(bytesBefore) - now, 0);
  }

  /** Tells whether a batch follows a large one. Holding it back would add a round trip to the whole burst. */
  endsBurst(bytesBefore: number): boolean {
    return bytesBefore > this.batchBytes / 2;
  }

  /** Returns how long after the one before it a batch that is not full may leave. */
  turnMs(bytesBefore: number): number {
    const turns = Math.min(1 + Math.floor(bytesBefore / turnBytes), turnsMax);
    return Math.max(turns * turnMsMin, this.#roundTripMs / this.inFlightMax);
  }

  /** After so long without any response, the pipeline counts as failed. */
  get stallAfterMs(): number {
    return 2 * this.#slowAfterMs;
  }

  /** Distance does not explain a longer round trip, so the server or the bandwidth is the bottleneck. */
  get #slowAfterMs(): number {
    return Math.max(this.#slowMsMin, slowFactor * this.#fastestMs);
  }

  sent(now: number): void {
    this.#sentAt = now;
  }

  /**
   * Is told the round trip of a batch that was stored without a retry. While those are late, as when each batch takes a
   * commit of its own, fewer and larger batches are stored sooner.
   */
  measured(ms: number, wasSentAsOldest: boolean): void {
    this.#roundTripMs = ms;
    const rise = wasSentAsOldest ? 9 / 8 : 1; // With a faster one, a slow server would pass for a distant one.
    this.#fastestMs = Math.min(this.#fastestMs * rise || ms, ms);
    const slowed = this.#slowed + (ms > lateFactor * this.#fastestMs ? 1 : -1);
    this.#slowed = Math.max(0, Math.min(slowed, this.inFlightMax - 1));
  }

  /**
   * Is told that the oldest batch has ended, so long after it left. Halving keeps a link with little bandwidth from
   * stalling again and again.
   */
  stored(ms: number): void {
    const limit = ms > this.#slowAfterMs ? Math.floor(this.limit / 2) : this.limit + 1;
    this.limit = Math.max(1, Math.min(limit, this.inFlightMax));
  }

  /** Is told of a failed attempt or a stall. */
  failed(): void {
    this.limit = 1;
  }
}
