import { abortable, sleep } from "./abort.js";
import { Deadline } from "./deadline.js";
import { AyderError, hasCode, ServerError } from "./errors.js";
import { type Call, pathOf, type Transport, warnEveryMs } from "./transport.js";

/** A ticket function that takes longer is given up, and called again. */
const ticketMsMax = 60_000;
const pauseMinMs = 250;
const pauseMaxMs = 5000;

/**
 * Returns the `url` of a new ticket for /broker/consume/TOPIC/GROUP, or null to end the loop, as when the user has
 * logged out. If it throws, it is called again after a pause.
 */
export type GetTicket = (signal: AbortSignal) => string | null | Promise<string | null>;

/** Gives an event stream its tickets, and decides which failures it outlasts. */
export class Tickets {
  readonly #topicPath: string;
  /** It is kept while no stream can be opened, so that an outage does not load the backend too. */
  #url?: string;
  /** The first ticket begins at this time. A later time could leave a gap, because a search has no cursor yet. */
  #fromTsMs?: string | null;
  /** The topic did not exist, so all of it is new. */
  #wasMissing = false;
  #refusedSince?: number;
  #warnedAt = -Infinity;

  constructor(
    readonly transport: Transport,
    readonly topic: string,
    readonly getTicket: GetTicket,
  ) {
    if (typeof getTicket !== "function") throw new TypeError("getTicket must be a function that returns a URL");
    this.#topicPath = `${pathOf(["broker", "consume", topic])}/`;
  }

  /** Points a call at a ticket, and lets it be retried without an end. It returns false if the loop is to end. */
  async prepare(call: Call): Promise<boolean> {
    this.#url ??= await this.#renew(call.signal);
    if (this.#url === undefined) return false;
    const signed = new URLSearchParams(this.#url.split("?")[1]);
    if (this.#fromTsMs === undefined) this.#fromTsMs = signed.get("from_ts_ms");
    call.path = this.#url;
    if (this.#fromTsMs && this.#fromTsMs !== signed.get("from_ts_ms")) call.path += `&from_ts_ms=${this.#fromTsMs}`;
    if (this.#wasMissing && signed.get("offset") === "latest") call.path += "&offset=earliest";
    call.onFailure = (error) => this.#url !== undefined && this.#warn(error.cause);
    return true;
  }

  /** Notes that the server has ended the stream in good order, as it does when the ticket expires. */
  drop(): void {
    this.#url = undefined;
  }

  /** Returns the failure of an attempt, or in place of a refusal that may pass, an error that is retried. */
  judge(error: unknown): unknown {
    if (!(error instanceof ServerError && error.status === 401)) {
      this.#refusedSince = undefined;
      if (!hasCode(error, "unknown_topic")) return error;
      this.#wasMissing = true;
      return new AyderError(`the topic ${this.topic} does not exist`, { cause: error });
    }
    this.drop();
    if (this.#refusedSince === undefined)
      this.#refusedSince = performance.now(); // It may just have expired.
    else if (performance.now() - this.#refusedSince < this.transport.retryForMs) this.#warn(error);
    else return error;
    return new AyderError("the ticket was refused", { cause: error });
  }

  async #renew(signal?: AbortSignal): Promise<string | undefined> {
    const ask = async (limit: AbortSignal) =>
      this.#check(await abortable(Promise.resolve(this.getTicket(limit)), limit));
    for (let pauseMs = pauseMinMs; !signal?.aborted; pauseMs = Math.min(2 * pauseMs, pauseMaxMs)) {
      try {
        return await new Deadline(ticketMsMax).run(signal, ask);
      } catch (error) {
        if (!signal?.aborted) this.#warn(error, "getTicket has failed, and is called again");
      }
      await sleep((pauseMs * (1 + Math.random())) / 2, signal);
    }
    return undefined;
  }

  /** A wrong result is retried too, because it may be the error page of a proxy. It is not shown: it may be secret. */
  #check(url: unknown): string | undefined {
    if (url === null) return undefined;
    const rest = typeof url === "string" && url.startsWith(this.#topicPath) ? url.slice(this.#topicPath.length) : "";
    if (/^[^/?]+\?(.*&)?ticket=[^\s#]+$/.test(rest)) return this.#topicPath + rest;
    throw new TypeError(`it must return null, or a ticket's url without the host: ${this.#topicPath}GROUP?…ticket=…`);
  }

  #warn(cause: unknown, message = "there is no stream, and the client keeps trying"): void {
    if (performance.now() - this.#warnedAt < warnEveryMs) return;
    this.#warnedAt = performance.now();
    this.transport.warn(`follow: ${message}`, cause);
  }
}
