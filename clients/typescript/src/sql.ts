// A statement of SQL as a call, and its result.
import { type CallOptions, limitsOf } from "./deadline.js";
import { AyderError, explainOldServer, ServerError } from "./errors.js";
import { pathOf, type Transport } from "./transport.js";
import { positive, randomID, toBody, wrongType } from "./values.js";

const timeLimitMsDefault = 30_000;
/** It matches only statements that change nothing. One that it misses, as after a nested comment, is retried less. */
const beginsAsQuery = /^([\s(]|--[^\r\n]*[\r\n]|\/\*[^*]*[^*/]\*\/)*(select|with)\b/i;

/** Pass a decimal that no number can hold as a string. */
export type SQLParam = string | number | bigint | boolean | Date | null;

export interface SQLOptions extends CallOptions {
  /**
   * A query that takes longer is truncated. The client waits this much longer than its
   * `timeoutMs`. The default is 30 seconds, and the most is 10 minutes.
   */
  timeLimitMs?: number;
  /** Returns a truncated result, and does not throw. Check its `truncatedBy`. */
  allowTruncated?: boolean;
}

/** Counts the messages of a query. */
export interface SQLStats {
  scanned: number;
  matched: number;
  /** They do not decode, or lack a time that is needed. */
  skipped: number;
  /** By column, those that lack it. */
  missing: Record<string, number>;
  /** By expression, how often a value's type did not fit, which gave NULL. */
  unusable: Record<string, number>;
  /** By the name of a JOIN TABLE, how often it had no row for a key. */
  missed: Record<string, number>;
  /** They have no value, and are in no row. */
  tombstones: number;
}

/** Has the rows of a SELECT, or the name of the pipeline that was created, replaced or dropped. */
export interface SQLResult<Row = Record<string, unknown>> {
  columns: string[];
  /**
   * No number is rounded: an integer beyond 2^53 is a bigint, and a decimal with more digits than a number can hold is
   * a string. A time is a string for `new Date`.
   */
  rows: Row[];
  stats: SQLStats;
  /** Likely mistakes. `onWarning` has been told of each. */
  warnings: string[];
  /** The server's limit that has ended the query early, such as "time" or "memory". */
  truncatedBy?: string;
  pipeline?: string;
}

/** A statement was refused for what it has at `line` and `column`, which count from 1. */
export class SQLError extends ServerError {
  override name = "SQLError";
  readonly line = Number(this.details.line);
  readonly column = Number(this.details.column);
}

/** A limit of the server has ended a query early. `result.truncatedBy` names it. */
export class TruncatedError extends AyderError {
  override name = "TruncatedError";
  declare readonly result: SQLResult<unknown>;

  constructor(result: SQLResult<unknown>, message?: string) {
    const why = message ?? `the result is truncated by the server's ${result.truncatedBy} limit; narrow the query`;
    super(`${why.split(". For an incomplete result")[0]}. For an incomplete result, set allowTruncated`);
    Object.defineProperty(this, "result", { value: result }); // It is not enumerable, or logs would get the rows.
  }
}

interface WireResult<Row> extends Partial<Pick<SQLResult<Row>, "columns" | "rows" | "warnings">> {
  stats?: Partial<SQLStats>;
  truncated_by?: string;
  deleted_topics?: string[];
  name?: string;
}

export async function runSQL<Row>(
  transport: Transport,
  sql: string,
  params: readonly SQLParam[],
  options: SQLOptions,
): Promise<SQLResult<Row>> {
  if (typeof sql !== "string") throw wrongType("the statement", "a string", sql);
  if (!Array.isArray(params)) throw wrongType("the parameters", "an array", params);
  for (const [i, param] of params.entries()) checkParam(param, `the parameter $${i + 1}`);
  const waitMs = positive("timeLimitMs", Math.ceil(options.timeLimitMs ?? timeLimitMsDefault));
  const partial = options.allowTruncated ? "true" : undefined;
  const path = pathOf(["broker", "sql"], { consistency: "leader", timeout_ms: waitMs, partial });
  const write = !beginsAsQuery.test(sql);
  const call = { method: "POST", path, body: toBody({ sql, params }), waitMs, write, once: write, parse: parseExactly };
  const result = await transport.do({ ...call, mayBreakOff: true, ...limitsOf(options) }, toResult<Row>).catch(explain);
  for (const warning of result.warnings) transport.warn(`SQL: ${warning}`);
  if (result.truncatedBy && !options.allowTruncated) throw new TruncatedError(result); // The server is of 0.8.0.
  return result;
}

/** JSON would turn most of what this refuses into null. */
function checkParam(param: unknown, what: string): void {
  if (typeof param === "number" || param instanceof Date) {
    if (!Number.isFinite(Number(param))) throw new RangeError(`${what} must not be ${param}`);
  } else if (param !== null && !["string", "bigint", "boolean"].includes(typeof param)) {
    throw wrongType(what, "a string, a number, a bigint, a boolean, a Date or null", param);
  }
}

function toResult<Row>(wire: WireResult<Row>): SQLResult<Row> {
  const { columns = [], rows = [], warnings = [], truncated_by: truncatedBy, name: pipeline } = wire;
  const {
    scanned = 0,
    matched = 0,
    skipped = 0,
    missing = {},
    unusable = {},
    missed = {},
    tombstones = 0,
  } = wire.stats ?? {};
  const stats = { scanned, matched, skipped, missing, unusable, missed, tombstones };
  if (wire.deleted_topics) warnings.push(`topics were deleted during the query: ${wire.deleted_topics.join(", ")}`);
  return { columns, rows, stats, warnings, truncatedBy, pipeline };
}

function explain(error: unknown): never {
  if (!(error instanceof ServerError)) throw error;
  const { status, details } = error;
  if (error.code === "truncated_result") {
    throw new TruncatedError(toResult({ truncated_by: details.truncated_by as string }), String(details.message));
  }
  throw details.line && details.column ? new SQLError(status, details) : explainOldServer(error, "not_found");
}

/** Is JSON.parse, except that a number which would be rounded becomes a bigint or a string. */
function parseExactly(bytes: Uint8Array): unknown {
  const text = new TextDecoder().decode(bytes);
  if (!/[:,[]-?\d([\d.]{15}|[\d.]*e)/i.test(text)) return JSON.parse(text);
  let inString = false;
  let mark = ""; // It stands before the digits of each bigint. No data has it.
  const quoted = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') inString = !inString;
    if (inString || token === '"') return token;
    if (!/^-?\d+$/.test(token)) return digitsOf(token) === digitsOf(String(Number(token))) ? token : `"${token}"`;
    if (Number.isSafeInteger(Number(token))) return token;
    mark ||= randomID();
    return `"${mark}${token}"`;
  });
  if (!mark) return JSON.parse(quoted); // A reviver is slow.
  return JSON.parse(quoted, function (this: object, _, value) {
    if (typeof value !== "string" || !value.startsWith(mark)) return value;
    if (!("toJSON" in this)) Object.defineProperty(this, "toJSON", { value: bigintsAsText });
    return BigInt(value.slice(mark.length));
  });
}

/** Returns the significant digits of a number. */
function digitsOf(number: string): string {
  return /[1-9](\d*[1-9])?/.exec(number.replace(/\.|e.*/gi, ""))?.[0] ?? "";
}

/** Lets JSON.stringify take an object or array that has a bigint, as it takes the library's other results. */
function bigintsAsText(this: object): object {
  const plain = (value: unknown) => (typeof value === "bigint" ? String(value) : value);
  if (Array.isArray(this)) return this.map(plain);
  return Object.fromEntries(Object.entries(this).map(([name, value]) => [name, plain(value)]));
}
