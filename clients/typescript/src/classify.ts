// The table "Which errors are retried" of docs/reference/libraries.md. All libraries have the same.
import { ServerError, UnavailableError } from "./errors.js";

/** These are retried for every call. */
export const retried = [307, 429, 502, 503, 504];
const withoutEffect = [
  "no_leader",
  "overloaded",
  "starting",
  "node_removed",
  "not_upgraded",
  "leader_without_tls",
  "cluster_unreachable",
  "routes_differ",
  "out_of_order",
];

export function hasStatus(error: unknown, status: number): boolean {
  return error instanceof ServerError && error.status === status;
}

/** Tells whether a response cannot be Ayder's. Some gateways also send JSON with a field "error". */
export function isGatewayError(error: unknown): boolean {
  if (!(error instanceof ServerError)) return false;
  const hasCode = typeof error.details.error === "string" && /^[a-z0-9_]+$/.test(error.code);
  return !hasCode || error.status === 499 || error.status > 507;
}

/** Tells whether a response is a timeout or a gateway's failure, and so no verdict on the request. */
export function failedOnTheWay(error: ServerError): boolean {
  return error.status === 408 || (error.status >= 499 && isGatewayError(error));
}

/**
 * Tells whether an error is retried although it need not be an outage: the token may be revoked, or a gateway may never
 * take this request. So even a producer, or a task whose other calls succeed, stops after the retry time, and the
 * program gets the refusal itself.
 */
export function mayBePermanent(error: unknown): boolean {
  if (!(error instanceof ServerError) || retried.includes(error.status)) return false;
  return error.status === 401 || failedOnTheWay(error);
}

/** Tells whether a call has ended only because its time for retries was over. */
export function isOutage(error: unknown): boolean {
  return error instanceof UnavailableError || (error instanceof ServerError && failedOnTheWay(error));
}

export function mayHaveEffect(error: ServerError): boolean {
  if (error.details.uncertain) return true; // A batch can be refused halfway with any code.
  if (error.status === 503) return !withoutEffect.includes(error.code);
  return [500, 502, 504].includes(error.status) || (failedOnTheWay(error) && isGatewayError(error));
}
