/// <reference lib="esnext.disposable" preserve="true" />

/** Text is stored as UTF-8. */
export type Data = string | Uint8Array;

export interface Abortable {
  /** Makes a call throw its reason, and ends an iterator or a worker quietly. A write may still take effect. */
  signal?: AbortSignal;
}

/** A message to produce. */
export interface Message {
  /** null is a tombstone. */
  value: Data | null;
  key?: Data | null;
  headers?: Record<string, Data>;
  /** Queue groups hold the message back for this long. */
  delayMs?: number;
  /** Its timestamp, as from Date.now(). By default that is when the server stores it. */
  tsMs?: number;
}

/** Where a message is stored. */
export interface Position {
  partition: number;
  offset: bigint;
}

/** Where `produce` or `produceBatch` has stored a message. */
export interface Produced extends Position {
  /**
   * The call's `idempotencyKey` had been used before, so its messages were not stored, and this is the position of an
   * earlier one. After a lost response, that may be the call's own. It is false without an `idempotencyKey`, and for a
   * batch of which some partition has stored its share. It is not enumerable, so a copy and JSON leave it out.
   */
  readonly duplicate?: boolean;
}

/** A stored message. It can be printed, and given to JSON.stringify. `makeRecord` makes one. */
export interface StoredRecord extends Position {
  topic: string;
  tsMs: number;
  key: Uint8Array | null;
  value: Uint8Array | null;
  /** Of a repeated header, the last value. */
  headers: Record<string, Uint8Array>;
  /**
   * Names the log that the offset belongs to: store it with the offset, for `checkOffset`. It is opaque, and may differ
   * when a message is read again. Jobs have none.
   */
  history?: string;
  /** The value as UTF-8, and empty for a tombstone. */
  readonly text: string;
  /** The key as UTF-8. */
  readonly keyText: string | null;
  /** The headers as UTF-8. */
  readonly headersText: Record<string, string>;
  /** Parses the value. A tombstone is null. */
  json<T = unknown>(): T;
  /** Bytes become text, or `{ base64 }` if they are not UTF-8. An offset beyond 2^53 becomes a string. */
  toJSON(): Record<string, unknown>;
}

/** A message that a worker has leased. Attempts count from 1. */
export interface Job extends StoredRecord {
  attempt: number;
  group: string;
  receipt: string;
  /**
   * The key by which to drop repeats: it is the same in every attempt, and no other message has it. Partition and offset
   * are no such key, because a restore uses them again. A worker's jobs all have it.
   */
  readonly id?: string;
}

/** What `atomic` has done. A duplicate has no results, and otherwise there is one for each operation. */
export interface Outcome {
  batchId: bigint;
  duplicate: boolean;
  results: (Partial<Position> & { cas?: bigint; deleted?: boolean })[];
}

export interface WireOutcome {
  batch_id: Int64;
  duplicate: boolean;
  results?: { partition?: number; offset?: Int64; cas?: Int64; deleted?: boolean }[];
}

/** A key's value, and the cas with which to change it. `makeEntry` makes one. */
export interface Entry {
  value: Uint8Array;
  readonly text: string;
  cas: bigint;
  /** To pass along with `cas`. */
  readonly history?: string;
  /** Parses the value. */
  json<T = unknown>(): T;
}

/** An event of a watch. At "reset", forget all keys: a "put" for each one follows, and then "synced". */
export type Change =
  | ({ kind: "put"; key: string } & Entry)
  | { kind: "delete" | "expire"; key: string; cas: bigint }
  | { kind: "reset" | "synced" };

/** An integer as parseJSON returns it. */
export type Int64 = number | string;

export interface WireKey {
  key?: string | null;
  key_b64?: string;
}

export interface WireEntry {
  value: string;
  cas: Int64;
  history?: string;
}

export interface WireRecord extends WireKey {
  partition: number;
  offset: Int64;
  ts_ms: Int64;
  value?: string | null;
  value_b64?: string;
  headers?: Record<string, string>;
  header_pairs?: [string, string][];
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const bodyDecoder = new TextDecoder();
const strictDecoder = new TextDecoder("utf-8", { ignoreBOM: true, fatal: true });
/** JSON would spell these with six bytes, or could not make UTF-8 of them. */
const unfitForJSON = /[\p{Cc}\p{Cs}]/u;
/** Node has this, and makes base64 with it many times faster. */
const { Buffer } = globalThis as {
  Buffer?: {
    from(data: string | ArrayBufferLike, at?: number, length?: number): { toString(encoding: "base64"): string };
  };
};

/** JSON.parse, except that an integer which a number would round becomes a string. */
export function parseJSON<T>(text: string): T {
  if (!/[:,[]-?\d{16}/.test(text)) return JSON.parse(text);
  let inString = false;
  const exact = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') inString = !inString;
    return !inString && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${token}"` : token;
  });
  return JSON.parse(exact);
}

/** Parses a body. An empty one is null. */
export function parseBytes<T>(bytes: Uint8Array): T {
  return parseJSON(bodyDecoder.decode(bytes) || "null");
}

/** It stands around a bigint for a moment. No data has it, since it is never shown. */
let mark: string | undefined;

/** JSON.stringify, except that a bigint becomes a number. */
function stringifyJSON(data: unknown): string {
  mark ??= randomID();
  const text = JSON.stringify(data, (_, value) => (typeof value === "bigint" ? `${mark}${value}${mark}` : value));
  return text.replaceAll(`"${mark}`, "").replaceAll(`${mark}"`, "");
}

/** Text and bytes are sent as they are, and anything else as JSON. */
export function toBody(data: unknown): string | Uint8Array<ArrayBuffer> | undefined {
  if (data instanceof ArrayBuffer) return toBytes(new Uint8Array(data));
  if (typeof data === "string" || ArrayBuffer.isView(data)) return toBytes(data);
  return data === undefined ? undefined : stringifyJSON(data);
}

/** The error for an argument of the wrong type, which the compiler has not seen. */
export function wrongType(what: string, wanted: string, given: unknown): TypeError {
  const kind = given == null ? given : (Object(given).constructor?.name ?? "Object");
  return new TypeError(`${what} must be ${wanted}, not ${kind}`);
}

export function positive(name: string, value: number): number {
  if (Number.isInteger(value) && value > 0) return value;
  throw new RangeError(`${name} must be a whole number of at least 1`);
}

export const asyncDispose: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");

export function toBytes(data: string | ArrayBufferView, what = "a value"): Uint8Array<ArrayBuffer> {
  if (typeof data === "string") return encoder.encode(data);
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength).slice();
  throw wrongType(what, "a string or a Uint8Array (JSON.stringify makes a string)", data);
}

export function toBase64(data: Data, what?: string): string {
  if (Buffer && typeof data === "string") return Buffer.from(data).toString("base64");
  if (Buffer && ArrayBuffer.isView(data))
    return Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString("base64");
  const bytes = toBytes(data, what);
  const argumentsMax = 8192;
  let binary = "";
  for (let i = 0; i < bytes.length; i += argumentsMax) {
    binary += String.fromCharCode(...bytes.subarray(i, i + argumentsMax));
  }
  return btoa(binary);
}

function fromBase64(text: string): Uint8Array {
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i);
  return bytes;
}

/** Reads a field that comes as text, or in base64 if it is not UTF-8. */
function bytesField(text?: string | null, base64?: string): Uint8Array | null {
  if (base64 != null) return fromBase64(base64);
  return text == null ? null : toBytes(text);
}

export function headerEntries(headers: Record<string, Data>): [string, Data][] {
  // A Map, and fetch's Headers, would seem to be empty.
  if (Symbol.iterator in Object(headers)) throw wrongType("headers", "a plain object", headers);
  return Object.keys(headers).map((name) => [name, headers[name] as Data]);
}

export function checkedTsMs(tsMs: number): number {
  if (typeof tsMs !== "number") throw wrongType("tsMs", "a number of milliseconds since 1970", tsMs);
  if (Number.isSafeInteger(tsMs) && tsMs >= 0) return tsMs;
  throw new RangeError(`tsMs must be a whole number from 0 to 2^53 - 1, not ${tsMs}`);
}

export function envelopeFields({ value, key, headers, delayMs, tsMs }: Message): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  if (value === null) fields.null = true;
  else if (fitsJSON(value)) fields.value = value;
  else fields.value_b64 = toBase64(value);
  if (fitsJSON(key)) fields.key = key;
  else if (key != null) fields.key_b64 = toBase64(key, "a key");
  if (headers) {
    fields.header_pairs = headerEntries(headers).map(([name, data]) => [name, toBase64(data, `the header ${name}`)]);
  }
  if (delayMs) fields.delay_ms = Math.ceil(delayMs);
  if (tsMs != null) fields.ts_ms = checkedTsMs(tsMs);
  return fields;
}

export function fitsJSON(data: unknown): data is string {
  return typeof data === "string" && !unfitForJSON.test(data);
}

/** Replaces what JSON.stringify refuses or garbles: a bigint, and bytes. */
function plain(data: unknown): unknown {
  if (typeof data === "bigint") return Number.isSafeInteger(Number(data)) ? Number(data) : String(data);
  if (typeof data !== "object" || data === null) return data;
  if (Array.isArray(data)) return data.map(plain);
  if (!(data instanceof Uint8Array)) return mapValues(data as Record<string, unknown>, plain);
  try {
    return strictDecoder.decode(data);
  } catch {
    return { base64: toBase64(data) };
  }
}

function mapValues<From, To>(object: Record<string, From>, change: (value: From) => To): Record<string, To> {
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, change(value)]));
}

function toJSON(this: object): unknown {
  return plain(this);
}

/** Lets JSON.stringify take a result, which still equals a plain object with the same fields. */
export function serialisable<T extends object>(result: T): T {
  return Object.defineProperty(result, "toJSON", { value: toJSON });
}

export function toProduced(partition: number, offset: Int64 | bigint, duplicate: boolean): Produced {
  // It is not enumerable, because programs compare and print positions.
  return Object.defineProperty(serialisable({ partition, offset: BigInt(offset) }), "duplicate", { value: duplicate });
}

export function toOutcome(wire: WireOutcome): Outcome {
  const results = (wire.results ?? []).map(({ offset, cas, ...rest }) =>
    serialisable({
      ...rest,
      ...(offset !== undefined && { offset: BigInt(offset) }),
      ...(cas !== undefined && { cas: BigInt(cas) }),
    }),
  );
  return serialisable({ batchId: BigInt(wire.batch_id), duplicate: wire.duplicate, results });
}

/** The text of a longer value is decoded only if it is asked for. */
const eagerTextBytesMax = 256;

const lazyText = {
  enumerable: true,
  configurable: true,
  get(this: StoredRecord): string {
    const value = decoder.decode(this.value ?? undefined);
    // A program may read it in a loop. A frozen record cannot keep it.
    if (this.value) Reflect.defineProperty(this, "text", { value, writable: true });
    return value;
  },
  set(this: StoredRecord, value: string): void {
    Object.defineProperty(this, "text", { value, writable: true });
  },
};

/** What the records of one partition in a page have in common. */
type Origin = Pick<StoredRecord, "topic" | "partition" | "history">;

class ReceivedRecord implements StoredRecord {
  topic: string;
  partition: number;
  offset: bigint;
  tsMs: number;
  key: Uint8Array | null;
  value: Uint8Array | null;
  headers: Record<string, Uint8Array>;
  /** It is the record's own field, so that a copy has it too. */
  declare readonly text: string;
  declare history?: string;

  constructor(
    origin: Origin,
    offset: bigint,
    tsMs: number,
    key: Uint8Array | null,
    value: Uint8Array | null,
    headers: Record<string, Uint8Array>,
    text?: string | null,
  ) {
    this.topic = origin.topic;
    this.partition = origin.partition;
    this.offset = offset;
    this.tsMs = tsMs;
    this.key = key;
    this.value = value;
    this.headers = headers;
    if (origin.history) this.history = origin.history;
    if (text != null) this.text = text;
    else Object.defineProperty(this, "text", lazyText);
  }

  get keyText(): string | null {
    return this.key && decoder.decode(this.key);
  }

  get headersText(): Record<string, string> {
    return mapValues(this.headers, (data) => decoder.decode(data));
  }

  json<T>(): T {
    try {
      return JSON.parse(this.value === null ? "null" : this.text);
    } catch (cause) {
      const where = `${this.topic}/${this.partition}/${this.offset}`;
      throw new SyntaxError(`the value of ${where} is not JSON: ${(cause as Error).message}`, { cause });
    }
  }

  toJSON(): Record<string, unknown> {
    const { text, history, ...fields } = this;
    return mapValues(fields as Record<string, unknown>, plain);
  }

  toString(): string {
    return JSON.stringify(this);
  }

  /** Node's console.log shows this. */
  [Symbol.for("nodejs.util.inspect.custom")](): unknown {
    return { ...this.toJSON(), offset: this.offset };
  }
}

export function toHeaders(wire: Pick<WireRecord, "headers" | "header_pairs">): Record<string, Uint8Array> {
  if (!wire.headers && !wire.header_pairs) return {};
  return Object.fromEntries(
    wire.header_pairs?.map(([name, data]) => [name, fromBase64(data)]) ??
      Object.entries(wire.headers ?? {}).map(([name, data]) =>
        name.endsWith("_b64") ? [name.slice(0, -4), fromBase64(data)] : [name, toBytes(data)],
      ),
  );
}

export function toRecord(topic: string, wire: WireRecord, history?: string): StoredRecord {
  const origin = { topic, partition: wire.partition, history };
  const key = bytesField(wire.key, wire.key_b64);
  const value = bytesField(wire.value, wire.value_b64);
  return new ReceivedRecord(origin, BigInt(wire.offset), Number(wire.ts_ms), key, value, toHeaders(wire), wire.value);
}

/** Makes a record of a binary page. */
export function recordOf(
  origin: Origin,
  offset: bigint,
  tsMs: number,
  key: Uint8Array | null,
  value: Uint8Array | null,
  headers: Record<string, Uint8Array>,
): StoredRecord {
  const text = value && value.length <= eagerTextBytesMax ? decoder.decode(value) : undefined;
  return new ReceivedRecord(origin, offset, tsMs, key, value, headers, text);
}

/** What a record is made of. Its other members follow from these. */
type RecordFields = Pick<StoredRecord, "topic" | "partition" | "offset" | "tsMs" | "key" | "value" | "headers">;

/**
 * Makes a record like those that the client returns, for a test or as a changed copy. Further fields are kept, so with
 * `attempt`, `group` and `receipt` it is a Job. `text` is decoded from `value`.
 */
export function makeRecord<T extends RecordFields>(fields: T): Omit<T, keyof StoredRecord> & StoredRecord {
  const { text, keyText, headersText, json, toJSON, ...own } = fields as T & Partial<StoredRecord>;
  const empty = toRecord(fields.topic, { partition: 0, offset: 0, ts_ms: 0 });
  return Object.assign(empty, own) as T & StoredRecord;
}

/** What an entry is made of. Unless `kind` is named here, the compiler widens "put" to any string. */
type EntryFields = Pick<Entry, "value" | "cas"> & { kind?: "put" };

/**
 * Makes an entry like those that the client returns. Further fields are kept, so with `kind: "put"` and `key` it is a
 * Change. `text` is decoded from `value`.
 */
export function makeEntry<T extends EntryFields>(fields: T): Omit<T, keyof Entry> & Entry {
  const entry = serialisable({ ...fields, text: decoder.decode(fields.value) });
  return Object.defineProperty(entry, "json", { value: () => JSON.parse(entry.text), enumerable: false }) as T & Entry;
}

/** `more` are the other fields of a change. */
export function toEntry<T extends object>(wire: WireEntry, more?: T): T & Entry {
  // The empty text keeps its place among the fields.
  const entry = makeEntry({ ...more, value: fromBase64(wire.value), text: "", cas: BigInt(wire.cas) }) as T & Entry;
  // It is not enumerable, because programs compare and print entries.
  return Object.defineProperty(entry, "history", { value: wire.history });
}

export function toChange(kind: Change["kind"], wire: WireKey & WireEntry): Change {
  if (kind === "reset" || kind === "synced") return { kind };
  const key = wire.key ?? decoder.decode(fromBase64(wire.key_b64 ?? ""));
  return kind === "put" ? toEntry(wire, { kind, key }) : serialisable({ kind, key, cas: BigInt(wire.cas) });
}

/** crypto.randomUUID is missing on pages that are served without TLS. */
export function randomID(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), (n) => n.toString(16).padStart(8, "0")).join("");
}
