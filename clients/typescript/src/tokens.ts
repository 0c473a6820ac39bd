import { sleep } from "./abort.js";
import { wrongType } from "./values.js";

/** A client in use asks the program for its token this often. */
const tokenEveryMs = 60_000;
/** Calls then wait this long, before they go on with the last one. */
const graceMs = 100;
const forbidden = /[^ -~]/;

type TokenOptions = { token?: string; getToken?: () => string | Promise<string>; waitForToken?: boolean };

/** An attempt was not sent. It is retried like one at a server that is down. */
export class NoTokenError extends Error {
  constructor(cause: unknown) {
    super(`cannot get a token: ${cause}`, { cause });
  }
}

export function headersWith(token: string, more?: Record<string, string>): Record<string, string> {
  // Under --compat=c some refusals would have the status 200.
  return { "Ayder-Compat": "off", ...(token && { Authorization: `Bearer ${token}` }), ...more };
}

/** Has a client's token, and asks the program for the next. Calls share one question at a time. */
export class Tokens {
  /** A refused token may yet be renewed. If none has ever worked, the setup is likely wrong. */
  mayBeLate = false;
  readonly #options: TokenOptions;
  #last = "";
  /** It is unset without a token that works. The wall clock also runs while this machine sleeps. */
  #askedAt?: number;
  #pending?: Promise<string | NoTokenError>;

  constructor(
    options: TokenOptions,
    readonly timeoutMs: number,
    readonly warn: (message: string) => void,
  ) {
    const { token, getToken } = options;
    if (typeof token === "function") throw new TypeError("token must be a string: give a function as getToken");
    if (forbidden.test(token ?? "")) throw new TypeError("the token has a character that HTTP forbids");
    if (token && getToken) throw new TypeError("give either token or getToken, not both");
    this.#options = options;
  }

  get last(): string {
    return this.#options.getToken ? this.#last : (this.#options.token ?? "");
  }

  /** It is the last token, if that may be used without asking. */
  get fresh(): string | undefined {
    if (!this.#options.getToken) return this.last;
    const ageMs = Date.now() - (this.#askedAt ?? -Infinity);
    return ageMs >= 0 && ageMs < tokenEveryMs ? this.#last : undefined;
  }

  /** Returns the token for an attempt, or why there is none. It never throws. */
  async get(): Promise<string | NoTokenError> {
    const { fresh } = this;
    if (fresh !== undefined) return fresh;
    this.#pending ??= this.#ask();
    return this.#pending;
  }

  noteAccepted(): void {
    this.mayBeLate = Boolean(this.#options.waitForToken && this.#options.getToken);
  }

  /** Notes that a server has refused a token. A question from before that could bring the same one again. */
  reject(token: string): void {
    if (token === this.#last && this.#askedAt !== undefined) this.#askedAt = this.#pending = undefined;
  }

  #ask(): Promise<string | NoTokenError> {
    const spare = this.#askedAt === undefined ? undefined : this.#last;
    const over = new AbortController();
    const late = sleep(this.timeoutMs, over.signal).then(
      () => new NoTokenError(`the token function has not returned within ${this.timeoutMs} ms`),
    );
    const called = this.#call().catch((cause) => new NoTokenError(cause));
    const answer = Promise.race([called, late]).then((outcome) => {
      const isCurrent = this.#pending === shared;
      const token = typeof outcome === "string" ? outcome : spare;
      if (isCurrent) this.#finish(token);
      over.abort(null);
      if (isCurrent && spare && outcome instanceof NoTokenError) this.#warnOf(outcome);
      return token ?? outcome;
    });
    const impatient = spare ? [sleep(graceMs, over.signal).then(() => this.fresh ?? spare)] : [];
    const shared: Promise<string | NoTokenError> = Promise.race([answer, ...impatient]);
    return shared;
  }

  /** An empty token is what a file has while it is being rewritten. */
  async #call(): Promise<string> {
    const result = await this.#options.getToken?.();
    if (typeof result !== "string") throw wrongType("the token", "a string", result);
    const token = result.trim();
    if (!token || forbidden.test(token)) throw new TypeError("it is empty, or has a character that HTTP forbids");
    return token;
  }

  #finish(token: string | undefined): void {
    this.#pending = undefined;
    if (token === undefined) return;
    this.#last = token;
    this.#askedAt = Date.now();
  }

  #warnOf(failure: NoTokenError): void {
    try {
      this.warn(`going on with the last token: ${failure.message}`);
    } catch {
      // No call waits for this, so an onWarning that throws would end the process.
    }
  }
}
