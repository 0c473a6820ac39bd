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
}

/** Where a message is stored. */
export interface Position {
  partition: number;
  offset: bigint;
}

/** A stored message. */
export interface StoredRecord extends Position {
  topic: string;
  tsMs: number;
  key: Uint8Array | null;
  value: Uint8Array | null;
  /** The value as UTF-8, and empty for a tombstone. */
  readonly text: string;
  /** Of a repeated header, the last value. */
  headers: Record<string, Uint8Array>;
}

/** A message that a worker has leased. Attempts count from 1. */
export interface Job extends StoredRecord {
  attempt: number;
  group: string;
  receipt: string;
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

/** A key's value, and the cas with which to change it. */
export interface Entry {
  value: Uint8Array;
  readonly text: string;
  cas: bigint;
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

/** JSON.stringify, except that a bigint becomes a number. */
function stringifyJSON(data: unknown): string {
  const mark = randomID();
  const text = JSON.stringify(data, (_, value) => (typeof value === "bigint" ? `${mark}${value}${mark}` : value));
  return text.replaceAll(`"${mark}`, "").replaceAll(`${mark}"`, "");
}

/** Text and bytes are sent as they are, and anything else as JSON. */
export function toBody(data: unknown): string | Uint8Array<ArrayBuffer> | undefined {
  if (data instanceof ArrayBuffer) return toBytes(new Uint8Array(data));
  if (typeof data === "string" || ArrayBuffer.isView(data)) return toBytes(data);
  return data === undefined ? undefined : stringifyJSON(data);
}

export function toBytes(data: string | ArrayBufferView): Uint8Array<ArrayBuffer> {
  if (typeof data === "string") return encoder.encode(data);
  if (!ArrayBuffer.isView(data)) throw new TypeError("a value, key or header must be a string or a Uint8Array");
  return new Uint8Array(data.buffer, data.byteOffset, data.byteLength).slice();
}

export function toBase64(data: Data): string {
  const bytes = toBytes(data);
  const argumentsMax = 8192;
  let binary = "";
  for (let i = 0; i < bytes.length; i += argumentsMax) {
    binary += String.fromCharCode(...bytes.subarray(i, i + argumentsMax));
  }
  return btoa(binary);
}

function fromBase64(text: string): Uint8Array {
  const binary = atob(text);
  return new Uint8Array(binary.length).map((_, i) => binary.charCodeAt(i));
}

/** Reads a field that comes as text, or in base64 if it is not UTF-8. */
function bytesField(text?: string | null, base64?: string): Uint8Array | null {
  if (base64 != null) return fromBase64(base64);
  return text == null ? null : toBytes(text);
}

export function envelope(message: Message): string {
  return JSON.stringify(envelopeFields(message));
}

export function envelopeFields({ value, key, headers, delayMs }: Message): Record<string, unknown> {
  return {
    ...(value === null ? { null: true } : { value_b64: toBase64(value) }),
    key_b64: key == null ? undefined : toBase64(key),
    header_pairs: headers && Object.entries(headers).map(([name, data]) => [name, toBase64(data)]),
    delay_ms: delayMs ? Math.ceil(delayMs) : undefined,
  };
}

export function toOutcome(wire: WireOutcome): Outcome {
  const results = (wire.results ?? []).map(({ offset, cas, ...rest }) => ({
    ...rest,
    ...(offset !== undefined && { offset: BigInt(offset) }),
    ...(cas !== undefined && { cas: BigInt(cas) }),
  }));
  return { batchId: BigInt(wire.batch_id), duplicate: wire.duplicate, results };
}

export function toRecord(topic: string, wire: WireRecord): StoredRecord {
  const headers =
    wire.header_pairs?.map(([name, data]) => [name, fromBase64(data)]) ??
    Object.entries(wire.headers ?? {}).map(([name, data]) =>
      name.endsWith("_b64") ? [name.slice(0, -4), fromBase64(data)] : [name, toBytes(data)],
    );
  return {
    topic,
    partition: wire.partition,
    offset: BigInt(wire.offset),
    tsMs: Number(wire.ts_ms),
    key: bytesField(wire.key, wire.key_b64),
    value: bytesField(wire.value, wire.value_b64),
    headers: Object.fromEntries(headers),
    get text() {
      return wire.value ?? decoder.decode(this.value ?? undefined);
    },
  };
}

export function toEntry(wire: WireEntry): Entry {
  const value = fromBase64(wire.value);
  return { value, text: decoder.decode(value), cas: BigInt(wire.cas) };
}

export function toChange(kind: Change["kind"], wire: WireKey & WireEntry): Change {
  if (kind === "reset" || kind === "synced") return { kind };
  const key = wire.key ?? decoder.decode(fromBase64(wire.key_b64 ?? ""));
  return kind === "put" ? { kind, key, ...toEntry(wire) } : { kind, key, cas: BigInt(wire.cas) };
}

/** crypto.randomUUID is missing on pages that are served without TLS. */
export function randomID(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), (n) => n.toString(16).padStart(8, "0")).join("");
}
