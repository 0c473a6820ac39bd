// When batches and pages go as plain text, because a gateway does not pass their binary form. All libraries have the
// same rules, and test/clients/format_test.go has the cases:
//
// - If a binary attempt is refused, or its page does not decode, it is repeated as text at once.
// - If its outcome is unknown, the usual retries are text.
// - If text then succeeds, the client warns once, and stays with text for a while. An outage also leaves an outcome
//   unknown, so that has to happen twice in a row.
import { isGatewayError } from "./classify.js";
import { ServerError } from "./errors.js";
import { Fallback } from "./fallback.js";

/** It is `plainText` for a program that cannot be changed. */
const plainTextVariable = "AYDER_PLAIN_TEXT";

function isPlainTextInEnvironment(): boolean {
  if ("Deno" in globalThis) return false; // It would ask for a permission that the program has not needed.
  const { process } = globalThis as { process?: { env?: Record<string, string | undefined> } };
  return !["", "0", "false"].includes(process?.env?.[plainTextVariable] ?? "");
}

/** A page has arrived whole, but altered. */
export class UndecodableError extends Error {
  constructor(cause: unknown) {
    super(`a page does not decode: ${cause}`, { cause });
  }
}

/** What a client has learned about its batches or its pages. */
export class Format {
  /** Text has succeeded where binary had failed, and binary has not succeeded since. */
  isSuspect = false;
  readonly #onlyText = new Fallback();
  readonly #isPlainText: boolean;
  #hasWarned = false;

  constructor(
    readonly what: string,
    plainText: boolean | undefined,
    readonly warn: (message: string, cause: unknown) => void,
  ) {
    this.#isPlainText = plainText || isPlainTextInEnvironment();
  }

  get allowsBinary(): boolean {
    return !this.#isPlainText && !this.#onlyText.isActive;
  }

  fallBack(cause: unknown): void {
    this.#onlyText.begin();
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const outcome = `so the client falls back to plain text (${plainTextVariable}=1 keeps it there)`;
    try {
      this.warn(`binary ${this.what} do not get through, ${outcome}`, cause);
    } catch {
      // An onWarning that throws must not make a stored batch pass for a failed one.
    }
  }
}

/** The format of one call across its attempts. */
export class Trial {
  /** The current attempt is. */
  isBinary = false;
  /** The last binary attempt has failed so, */
  protected cause?: unknown;
  /** and it was no outage. */
  protected isRefused = false;
  /** It began while the format was suspect. */
  #isRetest = false;

  constructor(readonly format: Format) {}

  /** Tells whether the next attempt is binary. */
  choose(): boolean {
    return this.beginAttempt(this.format.allowsBinary && !this.cause);
  }

  /** Is told of a failed attempt, and tells whether the call goes again at once, in the other format. */
  changesFormat(error: unknown, isUncertain: boolean): boolean {
    if (!this.isBinary) return false;
    const isRefusal = error instanceof ServerError && !isUncertain && this.mayRefuseFormat(error);
    this.isRefused = isRefusal || error instanceof UndecodableError;
    if (isUncertain || this.isRefused) [this.cause, this.isBinary] = [error, false];
    return this.isRefused;
  }

  succeeded(): void {
    if (this.isBinary || this.cause) this.format.isSuspect = !this.isBinary;
    if (!this.isBinary && this.cause && (this.isRefused || this.#isRetest)) this.format.fallBack(this.cause);
  }

  protected beginAttempt(isBinary: boolean): boolean {
    this.isBinary = isBinary;
    if (isBinary) this.#isRetest = this.format.isSuspect;
    return isBinary;
  }

  /** Tells whether the same call could succeed as text. If it does not, it ends with the same error. */
  protected mayRefuseFormat(error: ServerError): boolean {
    const isByGateway = isGatewayError(error) && error.status >= 400 && ![401, 413, 429].includes(error.status);
    return isByGateway || [406, 415, 422].includes(error.status);
  }
}
