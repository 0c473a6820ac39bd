import { abortable } from "./abort.js";
import { placeIn, type Stored } from "./append.js";
import { type CallOptions, limitsOf, within } from "./deadline.js";
import { AyderError, UncertainError } from "./errors.js";
import { type EncodedMessage, Row, Rows } from "./rows.js";
import type { Session } from "./sessions.js";
import type { Doubt } from "./transport.js";
import { type Position, toProduced } from "./values.js";

/** This is the server's limit for a batch that is routed by key. */
const batchMessagesMax = 100_000;

/**
 * A message that a producer has accepted and given up. `cause` is the server's refusal, an UncertainError if the
 * message may be stored, or else why it was not sent. To send it again, call `send(failure.value, failure)`.
 */
export class Failure extends AyderError {
  override name = "Failure";
  declare readonly cause: Error;
  declare readonly value: Uint8Array | null;
  declare readonly key: Uint8Array | null;
  declare readonly headers?: Record<string, Uint8Array>;
  declare readonly delayMs?: number;
  declare readonly tsMs?: number;

  constructor(message: EncodedMessage, cause: Error) {
    super(cause.message, { cause });
    Object.assign(this, message);
  }

  /** The value as UTF-8, and empty for a tombstone. */
  get text(): string {
    return new TextDecoder("utf-8", { ignoreBOM: true }).decode(this.value ?? undefined);
  }
}

/** A message that `submit` has accepted. It is no promise, so a failure for which nobody asks is no unhandled one. */
export interface Submission {
  /**
   * Returns the message's position once it is durable, or throws a Failure. It waits through an outage. Its signal and
   * its deadline end only the wait, the latter with UncertainError.
   */
  wait(options?: CallOptions): Promise<Position>;
}

const notConfirmed = (options: ErrorOptions) =>
  new UncertainError("the message may or may not be stored: its batch is too slow for the deadline", options);

export class PendingOutcome implements Submission {
  #outcome?: [number, bigint] | Failure;
  #ended?: Promise<void>;
  #end?: () => void;

  settle(outcome: [number, bigint] | Failure): void {
    this.#outcome = outcome;
    this.#end?.();
  }

  async wait(options: CallOptions = {}): Promise<Position> {
    while (!this.#outcome) {
      this.#ended ??= new Promise((resolve) => {
        this.#end = resolve;
      });
      const ended = this.#ended;
      await within(limitsOf(options), (signal) => abortable(ended, signal), notConfirmed);
    }
    if (this.#outcome instanceof Failure) throw this.#outcome;
    return toProduced(...this.#outcome, false);
  }
}

/** The messages of one request, and what has become of them. */
export class Batch {
  bytes = 0;
  /** None of its messages comes from a call of the producer with a lower number. */
  first = Infinity;
  /** It takes no more messages. */
  isSealed = false;
  readonly rows = new Rows();
  /** Those messages that were submitted have one, under their index. */
  readonly #outcomes = new Map<number, PendingOutcome>();

  /** See docs/decisions/0043. A batch that is stored or has failed ends once it is the oldest. */
  state: "waiting" | "under way" | "stored" | "failed" = "waiting";
  leftAt = 0;
  /** It ends the attempts, while the batch is under way. */
  callBack?: AbortController;
  stored?: Stored;
  error?: Error;

  /** It has none until it leaves, and in a rocket topic. */
  session?: Session;
  doubt: Doubt = {};
  /** It has left a session that somebody else uses. */
  hasNewSession = false;

  get count(): number {
    return this.rows.count;
  }

  fits(row: Row, bytesMax: number): boolean {
    return !this.isSealed && this.count < batchMessagesMax && this.bytes + row.bytes <= bytesMax;
  }

  add(row: Row, number: number, outcome?: PendingOutcome): void {
    if (outcome) this.#outcomes.set(this.count, outcome);
    this.rows.add(row);
    this.bytes += row.bytes;
    this.first = Math.min(this.first, number);
  }

  /** Returns two new batches with its messages. */
  halves(): Batch[] {
    const [front, back] = [new Batch(), new Batch()];
    for (let index = 0; index < this.count; index++) {
      const message = this.rows.at(index);
      (index < this.count >> 1 ? front : back).add(
        new Row(message.value, message, true),
        this.first,
        this.#outcomes.get(index),
      );
    }
    front.isSealed = back.isSealed = true;
    return [front, back];
  }

  /** Is called when it has ended. */
  setOutcomes(): void {
    for (const [index, outcome] of this.#outcomes) {
      outcome.settle(this.stored ? placeIn(this.stored, index) : this.#failureAt(index));
    }
  }

  /** Yields the messages of a batch that has failed. */
  *failures(): Generator<Failure> {
    for (let index = 0; index < this.count; index++) yield this.#failureAt(index);
  }

  #failureAt(index: number): Failure {
    return new Failure(this.rows.copyAt(index), this.error as Error);
  }
}
