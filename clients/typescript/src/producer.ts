/// <reference lib="esnext.disposable" preserve="true" />
import { onAbort } from "./abort.js";
import type { Appender } from "./append.js";
import { type Failure, PendingOutcome, type Submission } from "./batch.js";
import { type CallOptions, type Limits, limitsOf, within } from "./deadline.js";
import { AyderError, toError, UnavailableError, UncertainError } from "./errors.js";
import { Row } from "./rows.js";
import { Turns } from "./turns.js";
import { asyncDispose, type Data, type Message, positive, wrongType } from "./values.js";
import { Window } from "./window.js";

const inFlightDefault = 16;
const batchBytesDefault = 512 << 10;
const waitingBytesDefault = 64 << 20;
/** A call of `send` that waits takes about this much memory besides its message. */
const blockedBytes = 1 << 10;

export interface ProducerOptions {
  /**
   * How many batches may be under way at once. They keep their order. The default is 16. A rocket topic gets one at a
   * time, and a browser sends one at a time.
   */
  inFlight?: number;
  /**
   * Limits the size of a request, unless a single message is larger. The default is 512 KiB. The producer holds
   * `inFlight` times as much, and one batch more.
   */
  batchBytes?: number;
  /**
   * Limits the memory of the calls of `send` that wait for room in a batch, unless there is only one. Each counts as
   * its message and 1 KiB. The default is 64 MiB.
   */
  waitingBytes?: number;
  /** Gets all messages. */
  partition?: number;
  /** Stops the producer at once, and gives up the messages that it holds. To keep them, call `close` instead. */
  signal?: AbortSignal;
  /**
   * Gets each message that is refused or uncertain, and the producer goes on with the others. Without it, the first
   * failure stops the producer, as does an error that it throws. It is called and awaited for one message at a time,
   * before a flush that covers the message returns. So it may wait for this producer only in its first `await`.
   */
  onFailure?: (failure: Failure) => unknown;
}

type SendOptions = Omit<Message, "value"> & CallOptions;

/**
 * Sends messages to one topic in the background, in batches that grow with the load. Each partition gets its messages
 * once, and in the order of `send`.
 *
 * In an outage it keeps its messages, tells `onWarning`, and goes on when the server is back. A call that has to wait
 * fails once the attempts have failed for `retryForMs`. Without `onFailure`, the producer stops when a message or such
 * a call fails, so that no later message is stored. Its methods then throw a StoppedError. If no flush is waiting at
 * that moment, `onWarning` is told.
 *
 * Node runs until all is sent, also through an outage, and an idle producer does not keep it running. `process.exit()`
 * does not wait, and causes a warning. Nor does a page that is closed. To limit the wait, use the client's
 * `closeProducers`.
 */
export interface Producer extends AsyncDisposable {
  /**
   * Copies a message into a batch, and waits while the producer is full. If it throws, the message is not sent. Calls
   * keep their order even if you do not await them. It throws UnavailableError at its deadline, and if `waitingBytes`
   * are in use. The producer then goes on.
   */
  send(value: Data | null, options?: SendOptions): Promise<void>;
  /**
   * Waits until the messages of all earlier calls of `send` are durable, or `onFailure` has had them. Its signal and
   * its deadline end only the wait, the latter with UncertainError.
   */
  flush(options?: CallOptions): Promise<void>;
  /** Refuses further messages, and flushes. An outage that outlasts `retryForMs` then stops the producer. */
  close(options?: CallOptions): Promise<void>;
}

/** The producer that a client returns. */
export interface TopicProducer extends Producer {
  /** Is like `send`, so it returns before the message is stored. The result's `wait()` gives the outcome. */
  submit(value: Data | null, options?: SendOptions): Promise<Submission>;
}

const stoppedErrors = new WeakSet<object>();

/**
 * What a producer throws once it has stopped. It is an UncertainError too if a message that has failed may be stored,
 * and otherwise of the class of its `cause`, such as ServerError, with the same fields.
 */
export class StoppedError extends AyderError {
  /** So many messages, from the producer's first on, are all known to be stored. */
  declare readonly stored: number;
  /** The messages that were refused, not sent or are uncertain, in order, except those that `onFailure` took. */
  declare readonly failures: readonly Failure[];

  static override [Symbol.hasInstance](error: unknown): boolean {
    return stoppedErrors.has(error as object);
  }
}

/** The window must have stopped, and ended all its batches. */
function stoppedError(window: Window): StoppedError {
  const cause = window.stopCause as Error;
  const { count, isUncertain, stored } = window;
  const doubt = isUncertain && !(cause instanceof UncertainError) ? "; some messages may or may not be stored" : "";
  const back = count > 0 ? `; it hands back ${count} of its messages` : "";
  const error = new (doubt ? UncertainError : AyderError)(`the producer has stopped: ${cause.message}${doubt}${back}`, {
    cause,
  });
  // Programs tell failures apart by their class. That of an abort works only for the platform's own objects.
  if (!doubt && !(cause instanceof DOMException)) {
    Object.setPrototypeOf(Object.assign(error, { ...cause, name: cause.name }), Object.getPrototypeOf(cause));
  }
  let failures: Failure[] | undefined;
  stoppedErrors.add(error);
  const fields = { stored: { value: stored }, failures: { get: () => (failures ??= window.failures()) } };
  return Object.defineProperties(error, fields) as StoppedError;
}

/** A call that waits, as one of a set, until it is resolved or rejected. */
interface Waiter {
  readonly began: number;
  /** It is told whether the producer has stopped. */
  resolve(hasStopped: boolean): void;
  reject(error: unknown): void;
}

interface Send {
  /** Numbers count the calls of `send`. */
  readonly number: number;
  readonly row: Row;
  readonly outcome?: PendingOutcome;
}

interface Flush {
  /** It waits for the messages below. */
  readonly number: number;
  readonly isHandler: boolean;
}

const { process } = globalThis as { process?: { on?(event: "exit", listener: () => void): unknown } };
/** These hold messages. One listener serves all, because Node warns at eleven. */
let busy: Set<BatchingProducer> | undefined;

function noteBusy(producer: BatchingProducer): void {
  if (!busy) {
    busy = new Set();
    process?.on?.("exit", () => {
      for (const each of busy ?? []) each.warnOfExit();
    });
  }
  busy.add(producer);
}

const notSent = (options: ErrorOptions) =>
  new UnavailableError("the message is not sent: earlier batches are too slow for the deadline", options);
const notFlushed = (options: ErrorOptions) =>
  new UncertainError("the messages may or may not be stored: their batches are too slow for the deadline", options);

export class BatchingProducer implements TopicProducer {
  readonly #window: Window;
  readonly #signal?: AbortSignal;
  /** It is set while the producer holds messages. An idle one leaves nothing behind on a signal that lives long. */
  #forgetSignal?: () => void;
  #calls = 0;
  /** These are in the order of their calls. */
  readonly #sends = new Set<Send & Waiter>();
  readonly #flushes = new Set<Flush & Waiter>();
  readonly #waitingBytesMax: number;
  #waitingBytes = 0;
  readonly #turns = new Turns();
  #turning?: Promise<void>;
  #closedAt?: number;
  #stopped?: StoppedError;

  constructor(appender: Appender, topic: string, options: ProducerOptions) {
    const { inFlight = inFlightDefault, batchBytes = batchBytesDefault, waitingBytes = waitingBytesDefault } = options;
    const { partition, onFailure } = options;
    if (onFailure && typeof onFailure !== "function") throw wrongType("onFailure", "a function", onFailure);
    const sizes = { inFlight: positive("inFlight", inFlight), batchBytes: positive("batchBytes", batchBytes) };
    this.#waitingBytesMax = positive("waitingBytes", waitingBytes);
    this.#signal = options.signal;
    this.#window = new Window(
      appender,
      { topic, partition, onFailure, ...sizes },
      {
        hasMore: () => this.#turning !== undefined,
        changed: () => this.#endWaits(),
        failing: (error, since) => this.#failWaits(error, since),
        stopping: (cause) => this.#warnOfStop(cause),
      },
    );
  }

  /** Closes the producers of a client. Those that are not done in time stop, and hand back their messages. */
  static async closeAll(appender: Appender, options: CallOptions): Promise<void> {
    limitsOf(options); // A wrong deadline must stop nothing.
    appender.isClosed = true;
    const own = [...(busy ?? [])].filter((each) => each.#window.appender === appender);
    const closes = own.map((each) =>
      each.close(options).catch((error) => {
        each.#window.stop(toError(error));
        return each.flush();
      }),
    );
    await Promise.allSettled(closes);
    await appender.stoppedProducer?.flush();
  }

  async send(value: Data | null, options: SendOptions = {}): Promise<void> {
    const waiting = this.#accept(value, options);
    if (waiting) await waiting;
  }

  async submit(value: Data | null, options: SendOptions = {}): Promise<Submission> {
    const outcome = new PendingOutcome();
    await this.#accept(value, options, outcome);
    return outcome;
  }

  async flush(options: CallOptions = {}): Promise<void> {
    const window = this.#window;
    const flush = { number: this.#calls, isHandler: window.isInHandler };
    const limits = limitsOf(options);
    if (this.#isPending(flush)) await within(limits, (signal) => this.#wait(this.#flushes, flush, signal), notFlushed);
    if (!window.stopCause) return;
    if (flush.isHandler) throw stoppedError(window); // It has more to hand back.
    this.#stopped ??= stoppedError(window);
    throw this.#stopped;
  }

  close(options?: CallOptions): Promise<void> {
    this.#closedAt ??= performance.now();
    return this.flush(options);
  }

  [asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Returns a promise only if the caller has to wait. */
  #accept(value: Data | null, options: SendOptions, outcome?: PendingOutcome): Promise<void> | undefined {
    if (typeof options !== "object") throw wrongType("the options", "an object such as { key }", options);
    const window = this.#window;
    this.#signal?.throwIfAborted();
    if (window.stopCause) return this.flush();
    if (this.#closedAt !== undefined || window.appender.isClosed) throw new AyderError("the producer is closed");
    const limits = limitsOf(options);
    limits.signal?.throwIfAborted();
    const row = new Row(value, options, true);
    const number = this.#calls++;
    // A small message must not overtake a large one that waits. The handler must not wait for the room that it takes.
    const hasRoom = window.isInHandler || (this.#sends.size === 0 && window.hasRoom(row));
    if (!hasRoom) return this.#waitForRoom({ row: row.detach(), number, outcome }, limits);
    window.add(row, number, outcome);
    if (!this.#forgetSignal) this.#becomeBusy();
    else if (performance.now() >= this.#turns.dueAt) return this.#giveTurns();
    return undefined;
  }

  #becomeBusy(): void {
    noteBusy(this);
    this.#turns.had();
    this.#forgetSignal = onAbort(this.#signal, () => this.#window.stop(toError(this.#signal?.reason)));
  }

  /** A loop that awaits only `send` would keep the requests from going on until the producer is full. */
  #giveTurns(): Promise<void> {
    this.#turning ??= this.#turns.give().then(() => {
      this.#turning = undefined;
    });
    return this.#turning;
  }

  async #waitForRoom(send: Send, limits: Limits): Promise<void> {
    const bytes = send.row.bytes + blockedBytes;
    if (this.#waitingBytes > 0 && this.#waitingBytes + bytes > this.#waitingBytesMax) {
      throw new UnavailableError("the message is not sent: await each send, or raise waitingBytes");
    }
    this.#waitingBytes += bytes;
    const free = () => {
      this.#waitingBytes -= bytes;
    };
    if (!(await within(limits, (signal) => this.#wait(this.#sends, send, signal, free), notSent))) return;
    this.#signal?.throwIfAborted();
    await this.flush(); // The producer has stopped, so this throws.
  }

  #wait<T>(waiters: Set<T & Waiter>, call: T, signal?: AbortSignal, onEnd?: () => void): Promise<boolean> {
    return new Promise((resolve, reject) => {
      let forget = () => {};
      const ending =
        <V>(end: (value: V) => void) =>
        (value: V) => {
          waiters.delete(waiter);
          forget();
          onEnd?.();
          end(value);
        };
      const waiter: T & Waiter = {
        ...call,
        began: performance.now(),
        resolve: ending(resolve),
        reject: ending(reject),
      };
      waiters.add(waiter);
      forget = onAbort(signal, () => {
        waiter.reject(signal?.reason);
        this.#endWaits(); // Other calls may have waited only for this one.
      });
    });
  }

  /** Once the producer has stopped, a flush waits until all messages are handed back, which needs no server. */
  #isPending({ number, isHandler }: Flush): boolean {
    if (this.#window.stopCause) return this.#window.hasPendingBefore(Infinity, isHandler);
    const [send] = this.#sends;
    return (
      (!isHandler && send !== undefined && send.number < number) || this.#window.hasPendingBefore(number, isHandler)
    );
  }

  #endWaits(): void {
    const window = this.#window;
    const hasStopped = window.stopCause !== undefined;
    for (const send of this.#sends) {
      if (!hasStopped && !window.hasRoom(send.row)) break;
      if (!hasStopped) window.add(send.row, send.number, send.outcome);
      send.resolve(hasStopped);
    }
    for (const flush of this.#flushes) if (!this.#isPending(flush)) flush.resolve(hasStopped);
    if (window.hasPendingBefore(Infinity)) return;
    busy?.delete(this);
    this.#forgetSignal?.();
    this.#forgetSignal = undefined;
  }

  /** Ends the calls whose time an outage has used up. Without a handler, or after a close, it stops instead. */
  #failWaits(cause: Error, since: number): void {
    const window = this.#window;
    const isLate = (began = Infinity) =>
      performance.now() - Math.max(since, began) >= window.appender.transport.retryForMs;
    const sends = [...this.#sends].filter(({ began }) => isLate(began));
    const flushes = [...this.#flushes].filter(({ began }) => isLate(began));
    if (isLate(this.#closedAt) || (!window.options.onFailure && sends.length + flushes.length > 0)) {
      window.stop(cause);
      return;
    }
    for (const send of sends) send.reject(new UnavailableError(`the message is not sent: ${cause.message}`, { cause }));
    for (const flush of flushes) {
      flush.reject(new UncertainError(`the producer keeps its messages, and goes on: ${cause.message}`, { cause }));
    }
    this.#endWaits();
  }

  /** The program may never flush, and may take the error of a send for that message's alone. */
  #warnOfStop(cause: Error): void {
    const { appender } = this.#window;
    appender.stoppedProducer ??= this;
    if (this.#flushes.size === 0 || appender.isClosed) this.#warn("a producer has stopped", cause);
  }

  warnOfExit(): void {
    this.#warn("the program exits without a flush");
  }

  #warn(what: string, cause?: unknown): void {
    const { appender, options, count } = this.#window;
    const lost = `${count + this.#sends.size} of the messages for ${options.topic} may be lost`;
    appender.transport.warn(`${what}, and ${lost}`, cause);
  }
}
