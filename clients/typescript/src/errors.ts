import { parseJSON } from "./values.js";

/** A call has failed. */
export class AyderError extends Error {
  override name = "AyderError";
}

/** A server has refused. `code` is stable, and `details` is the whole response. */
export class ServerError extends AyderError {
  override name = "ServerError";
  readonly code: string;

  constructor(
    readonly status: number,
    readonly details: Record<string, unknown>,
  ) {
    super(`${status} ${details.error ?? ""}: ${details.message ?? ""}`);
    this.code = String(details.error ?? "");
  }
}

/** The key has another cas, and is unchanged. */
export class CasMismatchError extends ServerError {
  override name = "CasMismatchError";
}

/** No server has accepted the call in the time for retries. */
export class UnavailableError extends AyderError {
  override name = "UnavailableError";
}

/** A write may or may not have taken effect. `cause` is the last failure. */
export class UncertainError extends AyderError {
  override name = "UncertainError";
}

/** The server lacks something that the library relies on. `cause` is its refusal, if there was one. */
export class OldServerError extends AyderError {
  constructor(sign: string, options?: ErrorOptions) {
    super(`this needs a server of version 0.8.0 or newer: ${sign}`, options);
  }
}

/** Thrown by a job's handler to make the job a dead letter at once. */
export class Reject extends Error {
  override name = "Reject";
}

/** Reads an error response, which may be a proxy's page. */
export function refusal(status: number, body: string): ServerError {
  try {
    const details = parseJSON<Record<string, unknown>>(body);
    return new (details.error === "cas_mismatch" ? CasMismatchError : ServerError)(status, details);
  } catch {
    return new ServerError(status, { message: body.slice(0, 200) });
  }
}

export function hasCode(error: unknown, ...codes: string[]): boolean {
  return error instanceof ServerError && codes.includes(error.code);
}

/**
 * Is for a request whose parameters and fields are the library's own, so that none is mistyped. `more` are the further
 * codes with which only an old server refuses it.
 */
export function explainOldServer<T>(cause: T, ...more: string[]): T | OldServerError {
  const isOld = hasCode(cause, "unknown_parameter", "unknown_field", ...more);
  return isOld ? new OldServerError((cause as ServerError).message, { cause }) : cause;
}

/** Returns the failure of a call's last attempt, also if an earlier one has left the call in doubt. */
export function refusalIn(error: unknown): unknown {
  return error instanceof UncertainError ? error.cause : error;
}

/** A program can throw anything, and abort with any reason. */
export function toError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new AyderError(String(thrown), { cause: thrown });
}
