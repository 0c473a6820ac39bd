import { onAbort } from "./abort.js";
import { type Abortable, wrongType } from "./values.js";

/** A timer for longer would fire at once. */
export const timerMsMax = 2 ** 31 - 1;

/** The options of a call that makes one request. */
export interface CallOptions extends Abortable {
  /**
   * Limits all attempts together, besides `retryForMs`. The call fails sooner if its next attempt would be too late. It
   * throws UncertainError if a write may have taken effect, and otherwise UnavailableError. Either says whether the
   * server was down or slow, and for a slow one its `cause` is a TimeoutError.
   */
  deadlineMs?: number;
}

/** The time by which a call ends, even if it has to be sent in another form. */
export class Deadline {
  readonly #at: number;
  /** The reason of the signal, once the time is over. */
  reason?: DOMException;

  constructor(readonly ms: number) {
    if (typeof ms !== "number") throw wrongType("deadlineMs", "a number", ms);
    if (Number.isNaN(ms)) throw new RangeError("deadlineMs must be a number, not NaN");
    this.#at = performance.now() + ms;
  }

  get leftMs(): number {
    return this.#at - performance.now();
  }

  /** Tells whether an error is the deadline's own. */
  caused(error: unknown): boolean {
    return this.reason !== undefined && error === this.reason;
  }

  /** Runs a call with a signal that is aborted at the deadline, or with the caller's signal. */
  async run<T>(signal: AbortSignal | undefined, call: (limit: AbortSignal) => Promise<T>): Promise<T> {
    const limit = new AbortController();
    const forget = onAbort(signal, () => limit.abort(signal?.reason));
    const expire = () => {
      this.reason = new DOMException(`the deadline of ${this.ms} ms has passed`, "TimeoutError");
      limit.abort(this.reason);
    };
    const { leftMs } = this;
    const timer = setTimeout(expire, Math.max(0, Math.min(leftMs, timerMsMax)));
    if (leftMs <= 0) expire();
    try {
      return await call(limit.signal);
    } finally {
      clearTimeout(timer);
      forget();
    }
  }
}

/** What ends a call early. */
export interface Limits extends Abortable {
  deadline?: Deadline;
}

/** The deadline counts from now. */
export function limitsOf({ signal, deadlineMs }: CallOptions): Limits {
  return { signal, deadline: deadlineMs === undefined ? undefined : new Deadline(deadlineMs) };
}

/** Runs a wait with a signal that also ends it at the deadline. It then throws what `late` makes of the reason. */
export async function within<T>(
  { signal, deadline }: Limits,
  wait: (signal?: AbortSignal) => Promise<T>,
  late: (options: ErrorOptions) => Error,
): Promise<T> {
  try {
    return await (deadline ? deadline.run(signal, wait) : wait(signal));
  } catch (cause) {
    throw deadline?.caused(cause) ? late({ cause }) : cause;
  }
}
