/// <reference lib="esnext.disposable" preserve="true" />
import { abortable, onAbort } from "./abort.js";
import { type CallOptions, type Limits, limitsOf } from "./deadline.js";
import { AyderError, UnavailableError, UncertainError } from "./errors.js";
import { Turns } from "./turns.js";
import { asyncDispose, type Data, envelope, type Message, positive, toBytes, wrongType } from "./values.js";

const batchBytesDefault = 512 << 10;
/** This is the server's limit for a batch that is routed by key. */
const batchMessagesMax = 100_000;
const waitingBytesDefault = 64 << 20;
/** A call of `send` that waits takes about this much memory besides its message. */
const blockedBytes = 1 << 10;

export interface ProducerOptions {
  /**
   * How many batches may be under way at once. With 1, the default, each partition gets its messages in the order of
   * `send`. With more, only messages with the same key keep their order.
   */
  inFlight?: number;
  /** Limits the size of a request, unless a single message is larger. The default is 512 KiB. */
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
}

/**
 * Sends messages to one topic in the background. While one batch is under way the next one fills, so batches grow with
 * the load and no message waits for a timer. It holds at most twice `inFlight` batches, and `waitingBytes`.
 *
 * If a batch fails in spite of retries, the producer stops, so that no later message overtakes it. All its methods then
 * throw that error, and only the messages before the last successful `flush` are certain to be stored. If no call is
 * waiting at that moment, `onWarning` is told too.
 *
 * Node runs until all is sent, and an idle producer does not keep it running. `process.exit()` does not wait, and
 * causes a warning. Nor does a page that is closed.
 */
export interface Producer extends AsyncDisposable {
  /**
   * Copies a message into a batch, and waits if that is full. If it throws, the message is not sent. Calls keep their
   * order even if you do not await them. It throws UnavailableError at its deadline, and if `waitingBytes` are in use.
   * The producer then goes on.
   */
  send(value: Data | null, options?: Omit<Message, "value"> & CallOptions): Promise<void>;
  /**
   * Waits until the messages of all earlier calls of `send` are durable. Its signal and its deadline end only the wait,
   * the latter with UncertainError.
   */
  flush(options?: CallOptions): Promise<void>;
  /** Refuses further messages, and flushes. */
  close(options?: CallOptions): Promise<void>;
}

/** An encoded message. Numbers count the calls of `send`. */
interface Line {
  number: number;
  text: string;
  bytes: number;
}

class Batch {
  readonly lines: string[] = [];
  bytes = 0;
  /** The number of its first line. */
  first = Infinity;

  /** Returns false if the line does not fit. */
  add({ number, text, bytes }: Line, bytesMax: number): boolean {
    if (this.lines.length === 0) this.first = number;
    else if (this.bytes + bytes > bytesMax || this.lines.length === batchMessagesMax) return false;
    this.lines.push(text);
    this.bytes += bytes;
    return true;
  }
}

/** A call of `send` whose batch is full. */
interface Blocked {
  line: Line;
  resolve(): void;
  reject(error: unknown): void;
}

/**
 * A lane has at most one batch under way, and a key always takes the same lane. Two in a row would not keep their
 * order: a server can refuse the first for now, and store the second.
 */
class Lane {
  sending?: Batch;
  open = new Batch();
  /** They are in the order of their calls. There are none while the open batch is empty. */
  readonly blocked = new Set<Blocked>();

  /** The number of the first line that is not stored yet, or Infinity if the lane is idle. */
  get oldest(): number {
    return (this.sending ?? this.open).first;
  }

  get count(): number {
    return (this.sending?.lines.length ?? 0) + this.open.lines.length + this.blocked.size;
  }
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

function utf8Length(text: string): number {
  return /[\u0080-\uffff]/.test(text) ? toBytes(text).length : text.length;
}

/** This is FNV-1a. It takes the bytes, so that a key has one lane whether it is given as text or not. */
function hash(key: Data): number {
  let sum = 0x811c9dc5;
  for (const byte of toBytes(key)) sum = Math.imul(sum ^ byte, 0x01000193);
  return sum >>> 0;
}

/** Runs a wait with a signal that also ends it at the deadline. It then throws what `late` makes of the reason. */
async function within(
  { signal, deadline }: Limits,
  wait: (signal?: AbortSignal) => Promise<void>,
  late: (options: ErrorOptions) => Error,
): Promise<void> {
  try {
    await (deadline ? deadline.run(signal, wait) : wait(signal));
  } catch (cause) {
    throw deadline?.caused(cause) ? late({ cause }) : cause;
  }
}

const notSent = (options: ErrorOptions) =>
  new UnavailableError("the message is not sent: earlier batches are too slow for the deadline", options);
const notFlushed = (options: ErrorOptions) =>
  new UncertainError("the messages may or may not be stored: their batches are too slow for the deadline", options);

export class BatchingProducer implements Producer {
  readonly #topic: string;
  readonly #store: (lines: string) => Promise<unknown>;
  readonly #warn: (message: string, cause?: unknown) => void;
  readonly #batchBytes: number;
  readonly #waitingBytesMax: number;
  #waitingBytes = 0;
  readonly #signal?: AbortSignal;
  readonly #lanes: Lane[];
  /** The index of the lane for messages without a key. */
  #keyless = 0;
  #sent = 0;
  /** They wake the calls of `flush` whenever a batch has ended. */
  readonly #flushes = new Set<() => void>();
  readonly #turns = new Turns();
  #turning?: Promise<void>;
  #closed = false;
  #failure?: { error: unknown };
  /** A batch that was under way at the failure is stored, or may be. */
  #doubt = false;

  constructor(
    topic: string,
    { inFlight = 1, batchBytes = batchBytesDefault, waitingBytes = waitingBytesDefault, signal }: ProducerOptions,
    store: (lines: string) => Promise<unknown>,
    warn: (message: string, cause?: unknown) => void,
  ) {
    this.#topic = topic;
    this.#store = store;
    this.#warn = warn;
    this.#batchBytes = positive("batchBytes", batchBytes);
    this.#waitingBytesMax = positive("waitingBytes", waitingBytes);
    this.#signal = signal;
    this.#lanes = Array.from({ length: positive("inFlight", inFlight) }, () => new Lane());
  }

  async send(value: Data | null, options: Omit<Message, "value"> & CallOptions = {}): Promise<void> {
    if (typeof options !== "object") throw wrongType("the options", "an object such as { key }", options);
    if (this.#failure) throw this.#failure.error;
    if (this.#closed) throw new AyderError("the producer is closed");
    const { key, headers, delayMs } = options;
    const limits = limitsOf(options);
    this.#signal?.throwIfAborted();
    limits.signal?.throwIfAborted();
    const text = envelope({ value, key, headers, delayMs });
    const line = { number: ++this.#sent, text, bytes: utf8Length(text) + 1 };
    const full = this.#enqueue(line, key);
    if (full) await within(limits, (signal) => this.#block(full, line, signal), notSent);
    else if (performance.now() >= this.#turns.dueAt) await this.#giveTurns();
  }

  async flush(options: CallOptions = {}): Promise<void> {
    await within(limitsOf(options), (signal) => this.#waitForStored(this.#sent, signal), notFlushed);
    if (!this.#failure) return;
    const { error } = this.#failure;
    if (error instanceof UncertainError || !(this.#doubt || this.#lanes.some((lane) => lane.sending))) throw error;
    throw new UncertainError(`some messages may or may not be stored: ${error}`, { cause: error });
  }

  close(options?: CallOptions): Promise<void> {
    this.#closed = true;
    return this.flush(options);
  }

  [asyncDispose](): Promise<void> {
    return this.close();
  }

  warnOfExit(): void {
    this.#warn(`the program exits without a flush, and ${this.#unconfirmed()}`);
  }

  #unconfirmed(): string {
    const count = this.#lanes.reduce((sum, lane) => sum + lane.count, 0);
    return `${count} of the messages for ${this.#topic} may be lost`;
  }

  /** Adds a line to a batch, or returns the lane for which it has to wait. */
  #enqueue(line: Line, key?: Data | null): Lane | undefined {
    const { length } = this.#lanes;
    if (key != null && length > 1) return this.#add(hash(key) % length, line);
    for (let tries = 1; ; tries++) {
      const full = this.#add(this.#keyless, line);
      if (!full || tries === length) return full;
      this.#keyless = (this.#keyless + 1) % length;
    }
  }

  /** Returns the lane if it is full. A small line must not overtake a large one that waits. */
  #add(index: number, line: Line): Lane | undefined {
    const lane = this.#lanes[index] as Lane;
    const wasIdle = lane.oldest === Infinity;
    if (lane.blocked.size > 0 || !lane.open.add(line, this.#batchBytes)) return lane;
    if (wasIdle) void this.#drain(lane);
    return undefined;
  }

  #block(lane: Lane, line: Line, signal?: AbortSignal): Promise<void> {
    if (this.#waitingBytes > 0 && this.#waitingBytes + line.bytes + blockedBytes > this.#waitingBytesMax) {
      throw new UnavailableError("the message is not sent: await each send, or raise waitingBytes");
    }
    this.#waitingBytes += line.bytes + blockedBytes;
    let forget: () => void;
    return new Promise<void>((resolve, reject) => {
      const blocked = { line, resolve, reject };
      lane.blocked.add(blocked);
      forget = onAbort(signal, () => {
        this.#unblock(lane, blocked);
        reject(signal?.reason);
      });
    }).finally(() => forget());
  }

  #unblock(lane: Lane, blocked: Blocked): void {
    if (lane.blocked.delete(blocked)) this.#waitingBytes -= blocked.line.bytes + blockedBytes;
  }

  /** A loop that awaits only `send` would keep the requests from going on until a batch is full. */
  #giveTurns(): Promise<void> {
    this.#turning ??= this.#turns.give().then(() => {
      this.#turning = undefined;
    });
    return this.#turning;
  }

  async #waitForStored(last: number, signal?: AbortSignal): Promise<void> {
    while (!this.#failure && this.#lanes.some((lane) => lane.oldest <= last)) await this.#nextEnd(signal);
  }

  async #nextEnd(signal?: AbortSignal): Promise<void> {
    let wake = () => {};
    const end = new Promise<void>((resolve) => {
      wake = resolve;
    });
    this.#flushes.add(wake);
    await abortable(end, signal).finally(() => this.#flushes.delete(wake));
  }

  /** Sends a lane's batches until it has none. */
  async #drain(lane: Lane): Promise<void> {
    noteBusy(this);
    this.#turns.had();
    await undefined; // Calls that follow each other without waiting share the first batch.
    while (lane.open.lines.length > 0) {
      const batch = this.#takeBatch(lane);
      try {
        await this.#store(batch.lines.join("\n"));
        if (this.#failure) this.#doubt = true;
      } catch (error) {
        this.#fail(error);
      } finally {
        lane.sending = undefined;
        if (this.#lanes.every((each) => each.oldest === Infinity)) busy?.delete(this);
        for (const wake of this.#flushes) wake();
      }
    }
  }

  /** Marks the open batch as under way, and begins the next with the calls that wait. */
  #takeBatch(lane: Lane): Batch {
    lane.sending = lane.open;
    lane.open = new Batch();
    for (const blocked of lane.blocked) {
      if (!lane.open.add(blocked.line, this.#batchBytes)) break;
      this.#unblock(lane, blocked);
      blocked.resolve();
    }
    return lane.sending;
  }

  #fail(error: unknown): void {
    if (error instanceof UncertainError || this.#signal?.aborted) this.#doubt = true;
    if (this.#failure) return;
    this.#failure = { error };
    const unconfirmed = this.#unconfirmed();
    const isAwaited = this.#flushes.size > 0 || this.#lanes.some((lane) => lane.blocked.size > 0);
    for (const lane of this.#lanes) {
      for (const { reject } of lane.blocked) reject(error);
      lane.blocked.clear();
      lane.open = new Batch();
    }
    // The program may never call the producer again.
    if (!isAwaited) this.#warn(`a producer has stopped, and ${unconfirmed}`, error);
  }
}
