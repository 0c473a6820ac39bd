import type { Appender, Stored } from "./append.js";
import { Batch, type Failure, type PendingOutcome } from "./batch.js";
import { hasStatus, isGatewayError } from "./classify.js";
import { timerMsMax } from "./deadline.js";
import {
  explainOldServer,
  hasCode,
  OldServerError,
  refusalIn,
  toError,
  UnavailableError,
  UncertainError,
} from "./errors.js";
import { Fallback } from "./fallback.js";
import { Pipelining } from "./pipelining.js";
import type { Row } from "./rows.js";
import { Session } from "./sessions.js";
import { isTooOld, momentNow, outageWarnAfterMs, type Refusals, warnEveryMs } from "./transport.js";

export interface WindowOptions {
  topic: string;
  partition?: number;
  inFlight: number;
  batchBytes: number;
  onFailure?: (failure: Failure) => unknown;
}

/** What a window tells its producer, and asks it. */
interface Listener {
  /** The program has more to send at once. A request costs as much as a thousand messages, so the batch should fill. */
  hasMore(): boolean;
  /** There may be room, or messages have ended. */
  changed(): void;
  /** An attempt of the oldest batch has failed, and so has each since that time. */
  failing(error: Error, since: number): void;
  stopping(cause: Error): void;
}

/**
 * A browser has six connections to a server, for all that its pages do, and each request first waits for its own
 * preflight. So later batches could take the last connections, and the server would hold them for one that has none.
 */
function mayLackConnections(): boolean {
  const { process } = globalThis as { process?: { versions?: { node?: string } } };
  return !process?.versions?.node || "document" in globalThis;
}

/**
 * Tells whether a batch is refused only because it names another: by a cluster that has not heard from one of its
 * nodes, or behind a proxy that drops the session's header.
 */
function refusesNaming(error: unknown): boolean {
  return hasCode(refusalIn(error), "not_upgraded", "bad_parameter");
}

/** Tells whether a part of a refused batch could be stored. */
function mayConcernOneMessage(error: unknown): boolean {
  const isTooLarge = hasStatus(error, 413);
  return isTooLarge || hasCode(error, "bad_ndjson", "bad_key", "bad_message_header", "key_required", "needs_sealed");
}

/**
 * Keeps a producer's batches in order (docs/decisions/0043). It asks `Pipelining` when the next may leave.
 *
 * The oldest batch is sent like any call, with retries. Each later one names the one before it and gets one attempt. If
 * that fails it waits for another, so only the oldest is ever given up, and batches end in their order.
 */
export class Window {
  /** Once it is set, no batch leaves. */
  stopCause?: Error;
  /** So many messages, from the first on, are all stored. */
  stored = 0;
  /** A message that has failed may be stored. */
  isUncertain = false;
  /** The caller is the handler of failures, before its first `await`. */
  isInHandler = false;
  /** These have not ended. The oldest comes first. */
  readonly #batches: Batch[] = [];
  /** These have ended, and the handler has not had them yet. */
  readonly #failed: Batch[] = [];
  /** The handler has thrown at these. */
  readonly #unhandled: Failure[] = [];
  #hasFailed = false;
  #isReporting = false;
  #underWay = 0;

  readonly #policy: Pipelining;
  /** No batch names another, because the server has refused that. */
  readonly #alone = new Fallback();
  /** It is that of the batch that has ended last, which the oldest may have named. */
  #lastSession?: Session;
  /** The server has made a batch durable. */
  #isConfirmed = false;
  readonly #refusals: Refusals = {};
  /** It ends the delay that the policy has asked for. */
  #turn?: ReturnType<typeof setTimeout>;
  /** It runs while batches are under way. */
  #stall?: ReturnType<typeof setTimeout>;

  /** The attempts of the oldest batch have failed from this time on. */
  #failingSince?: number;
  #warnedAt = -Infinity;

  constructor(
    readonly appender: Appender,
    readonly options: WindowOptions,
    readonly listener: Listener,
  ) {
    const timeoutMs = Math.min(appender.transport.timeoutMs, timerMsMax);
    this.#policy = new Pipelining(mayLackConnections() ? 1 : options.inFlight, options.batchBytes, timeoutMs);
  }

  /** So many messages are neither stored nor handed to the handler. */
  get count(): number {
    return [...this.#batches, ...this.#failed].reduce((sum, batch) => sum + batch.count, 0);
  }

  /** Tells whether a message of a call below this number has not ended, or has yet to be given to the handler. */
  hasPendingBefore(number: number, isHandler = false): boolean {
    const isBefore = (batch: Batch) => batch.first < number;
    return this.#batches.some(isBefore) || (this.#isReporting && !isHandler && this.#failed.some(isBefore));
  }

  /** Returns the messages that have failed, and that no handler has taken. */
  failures(): Failure[] {
    return this.options.onFailure ? this.#unhandled : this.#failed.flatMap((batch) => [...batch.failures()]);
  }

  /** Failed batches take room until they are reported. One batch may always fill while another is under way. */
  hasRoom(row: Row): boolean {
    const { batchBytes, inFlight } = this.options;
    if (this.#batches.at(-1)?.fits(row, batchBytes)) return true;
    const held = [...this.#batches, ...this.#failed];
    return held.length <= 1 || held.reduce((sum, batch) => sum + batch.bytes, 0) < inFlight * batchBytes;
  }

  /** `number` counts the producer's calls. */
  add(row: Row, number: number, outcome?: PendingOutcome): void {
    const last = this.#batches.at(-1);
    const batch = last?.fits(row, this.options.batchBytes) ? last : new Batch();
    batch.add(row, number, outcome);
    if (batch === last) return;
    this.#batches.push(batch);
    this.#sendAllowed();
  }

  /** Calls back all batches, and gives them up once they have returned. */
  stop(cause: Error): void {
    this.#callBackAll(cause);
    this.#advance();
  }

  #callBackAll(cause: Error): void {
    if (this.stopCause) return;
    this.stopCause = cause;
    for (const batch of this.#batches) batch.callBack?.abort();
    this.listener.stopping(cause);
  }

  /** Does all that the last event allows. */
  #advance(): void {
    for (let batch = this.#batches[0]; batch; batch = this.#batches[0]) {
      if (batch.state === "stored") {
        this.#policy.stored(performance.now() - batch.leftAt);
        if (!this.#hasFailed) this.stored += batch.count;
        this.#end(batch);
      } else if (this.#underWay === 0 && (batch.state === "failed" || this.stopCause)) this.#resolve(batch);
      else break;
    }
    this.#sendAllowed();
    if (this.options.onFailure && this.#failed.length > 0 && !this.#isReporting) void this.#report();
    this.listener.changed();
  }

  /** Lets the waiting batches leave that may. */
  #sendAllowed(isTurn = false): void {
    clearTimeout(this.#turn);
    let before: Batch | undefined;
    // The question for the quota takes a connection too.
    const connections = this.#policy.inFlightMax - Number(this.appender.quota.isAsking);
    const limit = Math.max(1, Math.min(this.#policy.limit, connections));
    for (const batch of this.#batches.slice(0, limit)) {
      if (this.stopCause || (before && (!before.session || this.#alone.isActive))) return;
      if (batch.state === "waiting") {
        const mayFill = !batch.isSealed && batch === this.#batches.at(-1);
        if (before && mayFill && this.#holdsBack(before, isTurn)) return;
        void this.#send(batch, before?.session?.key);
      }
      before = batch;
    }
  }

  /** Tells whether the last batch, which is not full, should go on filling. */
  #holdsBack(before: Batch, isTurn: boolean): boolean {
    const [oldest = before] = this.#batches;
    let delayMs = this.#policy.delayMs(performance.now(), this.#batches.length - 1, oldest.leftAt, before.bytes);
    if (delayMs === Infinity) return true;
    if (this.listener.hasMore()) delayMs = this.#policy.turnMs(before.bytes);
    // A timer counts whole milliseconds. If it is a little early, another would be much too late.
    else if (isTurn) delayMs = 0;
    if (delayMs > 0) this.#turn = setTimeout(() => this.#sendAllowed(true), delayMs);
    const mayAsk = this.#isConfirmed && !this.#policy.endsBurst(before.bytes); // It would wait for the answer.
    return delayMs > 0 || this.appender.quota.savesRequests(this.options.topic, mayAsk);
  }

  /**
   * Restarts the wait for the next response. A stall frees the connections and the bandwidth of the later batches,
   * which the oldest may be waiting for.
   */
  #watchForStall(): void {
    clearTimeout(this.#stall);
    if (this.#underWay === 0) return;
    this.#stall = setTimeout(() => this.#callBackAfter(this.#batches[0] as Batch), this.#policy.stallAfterMs);
  }

  /** `after` is the key of the batch before it, unless it is the oldest. */
  async #send(batch: Batch, after?: string): Promise<void> {
    const { sessions, rocketTopics } = this.appender;
    if (after || !rocketTopics.has(this.options.topic)) batch.session ??= sessions.take();
    batch.callBack = new AbortController();
    const { signal } = batch.callBack;
    batch.state = "under way";
    this.#underWay++;
    const leftAt = performance.now();
    batch.leftAt = leftAt;
    this.#policy.sent(leftAt);
    if (!after) this.#watchForStall();
    await undefined; // Calls that follow each other without waiting share a batch.
    batch.isSealed = true;
    try {
      batch.stored = await this.#store(batch, after, signal);
      batch.state = "stored";
      this.#isConfirmed ||= Boolean(batch.stored.durable);
      if (after || this.#failingSince === undefined) this.#policy.measured(performance.now() - leftAt, !after);
    } catch (error) {
      batch.state = "waiting";
      if (!signal.aborted) this.#noteFailure(batch, after, explainOldServer(toError(error)));
    }
    batch.callBack = undefined;
    this.#underWay--;
    this.#watchForStall();
    this.#advance();
  }

  /** Unless the batch names another, this goes on through an outage. */
  async #store(batch: Batch, after: string | undefined, signal: AbortSignal): Promise<Stored> {
    const { topic, partition } = this.options;
    const { doubt, session } = batch;
    if (isTooOld(doubt)) throw new UncertainError("the batch may or may not be stored, and is too old for a retry");
    const onFailure = (error: Error) => this.#attemptFailed(batch, error);
    const retries = after ? { single: true } : { onFailure, refusals: this.#refusals };
    const append = { partition, key: session?.key, session: Boolean(session), after, doubt, signal, ...retries };
    return this.appender.append(topic, batch.rows, append, batch.count > 1 ? this.options.batchBytes : Infinity);
  }

  #noteFailure(batch: Batch, after: string | undefined, error: Error): void {
    this.#callBackAfter(batch);
    if (!after || error instanceof OldServerError) {
      batch.state = "failed";
      batch.error = error;
    } else if (refusesNaming(error)) this.#alone.begin();
    else if (hasStatus(refusalIn(error), 429)) this.appender.quota.note(true); // The limit may be a gateway's.
  }

  /** Is told of each failed attempt of the oldest batch that is worth another. */
  #attemptFailed(batch: Batch, error: Error): void {
    this.#callBackAfter(batch);
    if (!batch.doubt.since) {
      // The attempts of the later batches can be stored only after this one, so not before now.
      for (const { doubt } of this.#batches) doubt.since &&= momentNow();
    }
    const now = performance.now();
    this.#failingSince ??= now;
    if (now - this.#failingSince >= outageWarnAfterMs && now - this.#warnedAt >= warnEveryMs) {
      this.#warnedAt = now;
      this.#warn("keeps its messages, and goes on trying", error);
    }
    this.listener.failing(error, this.#failingSince);
  }

  /** Ends the attempts of the later batches, which the server would hold in vain. */
  #callBackAfter(batch: Batch): void {
    this.#policy.failed();
    for (const later of this.#batches.slice(this.#batches.indexOf(batch) + 1)) later.callBack?.abort();
  }

  /** Decides about the oldest batch, which has failed or may not leave any more. No batch is under way. */
  #resolve(batch: Batch): void {
    const { error } = batch;
    const isRocket = batch.session && hasCode(refusalIn(error), "needs_sealed");
    const isUndecided = hasCode(refusalIn(error), "uncertain");
    if (isUndecided) batch.session = undefined; // It is not used again.
    const isCertain = !batch.doubt.since || isRocket;
    // A gateway may have passed on what it refuses. Later batches that will be sent again must then keep their keys.
    const keepsKeys = this.options.onFailure && isGatewayError(error) && !hasStatus(error, 413);
    if (isCertain && !keepsKeys) this.#forgetAttempts();
    this.#failingSince = batch.error = undefined;
    batch.state = "waiting";
    if (!error) {
      const options = { cause: this.stopCause };
      if (isCertain) this.#fail(batch, new UnavailableError("it is not sent: the producer has stopped", options));
      else this.#fail(batch, new UncertainError("it may or may not be stored: the producer has stopped", options));
    } else if (isRocket) {
      this.appender.rocketTopics.add(this.options.topic);
    } else if (isCertain && isUndecided && !batch.hasNewSession) {
      batch.session = new Session();
      batch.hasNewSession = true;
    } else if (isCertain && batch.count > 1 && mayConcernOneMessage(error)) {
      this.#batches.splice(0, 1, ...batch.halves());
    } else this.#fail(batch, error);
  }

  /**
   * Is for an oldest batch that is certainly not stored. Then no later one is, because all their attempts have named
   * the one before. They all get new keys, so that an attempt that is still on its way can never be stored.
   */
  #forgetAttempts(): void {
    for (const batch of this.#batches) {
      this.appender.sessions.release(batch.session);
      batch.session = undefined;
      batch.doubt = {};
    }
  }

  /** Gives up the oldest batch. */
  #fail(batch: Batch, error: Error): void {
    batch.state = "failed";
    batch.error = error;
    this.#end(batch);
    this.#failed.push(batch);
    this.#hasFailed = true;
    this.isUncertain ||= error instanceof UncertainError;
    if (!this.options.onFailure || error instanceof OldServerError) this.#callBackAll(error);
  }

  /** Removes the oldest batch. Its session stays for the next, because the server remembers only the last call. */
  #end(batch: Batch): void {
    const { sessions } = this.appender;
    this.#batches.shift();
    this.#failingSince = undefined;
    batch.setOutcomes();
    sessions.release(this.#lastSession);
    this.#lastSession = this.#batches.length > 0 ? batch.session : undefined;
    if (!this.#lastSession) sessions.release(batch.session);
  }

  /** Gives the failed batches to the handler, until there are none. */
  async #report(): Promise<void> {
    this.#isReporting = true;
    await undefined; // The handler may call the producer, and so must not run in the middle of an event.
    for (let batch = this.#failed[0]; batch; batch = this.#failed[0]) {
      for (const failure of batch.failures()) await this.#handle(failure);
      this.#failed.shift();
      this.listener.changed();
    }
    this.#isReporting = false;
  }

  /** A handler that throws has not taken the message, so no flush may succeed. */
  async #handle(failure: Failure): Promise<void> {
    const warn = () => this.#warn("waits for onFailure, which must not wait for it after another await");
    const timer = setTimeout(warn, warnEveryMs);
    try {
      await this.#callHandler(failure);
    } catch (error) {
      this.#unhandled.push(failure);
      this.stop(toError(error));
    } finally {
      clearTimeout(timer);
    }
  }

  #callHandler(failure: Failure): unknown {
    this.isInHandler = true;
    try {
      return this.options.onFailure?.(failure);
    } finally {
      this.isInHandler = false;
    }
  }

  #warn(what: string, cause?: unknown): void {
    this.appender.transport.warn(`the producer of ${this.options.topic} ${what}`, cause);
  }
}
