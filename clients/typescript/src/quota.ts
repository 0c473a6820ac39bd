import { hasStatus } from "./classify.js";
import type { Transport } from "./transport.js";

/** A client asks for its token's limits at most this often. */
const quotaEveryMs = 600_000;

/**
 * Knows whether a client's requests are limited. Pipelining small batches would multiply them, and a daily quota gives
 * no sign until it is used up, so the client has to ask.
 */
export class Quota {
  isAsking = false;
  #isLimited = false;
  #checkedAt = -Infinity;

  constructor(readonly transport: Transport) {}

  /**
   * Tells whether a batch that is not full should wait for those before it. A producer may ask only once it has stored
   * something, so that a short program spends no request on that.
   */
  savesRequests(topic: string, mayAsk: boolean): boolean {
    if (mayAsk && performance.now() - this.#checkedAt >= quotaEveryMs) {
      this.note(this.#isLimited || this.#checkedAt === -Infinity); // It is limited until the first answer.
      void this.#ask(topic);
    }
    return this.#isLimited;
  }

  note(isLimited: boolean): void {
    this.#isLimited = isLimited;
    this.#checkedAt = performance.now();
  }

  async #ask(name: string): Promise<void> {
    this.isAsking = true;
    try {
      const call = { method: "GET", path: "/broker/token", name, single: true, direct: true };
      const { limits = "" } = await this.transport.do<{ limits?: string }>(call);
      this.note(/rate=|daily=/.test(limits));
    } catch (error) {
      this.note(hasStatus(error, 429)); // A gateway may pass on only produces.
    }
    this.isAsking = false;
  }
}
