// The binary layout of batches and pages: a head, each message's key, value and extra, and then a row for each.
import {
  checkedTsMs,
  type Data,
  envelopeFields,
  fitsJSON,
  headerEntries,
  type Message,
  toBytes,
  wrongType,
} from "./values.js";

export const headBytes = 8;
export const rowBytes = 32;
export const [tsAt, keyLengthAt, valueLengthAt, extraLengthAt, flagsAt] = [8, 16, 20, 24, 28];
export const [hasKey, isNull, hasBinaryExtra] = [1, 2, 4];
const [hasDeliveryTime, hasDelay, hasServerTime] = [8, 16, 32];
/** These are not sent. They keep the form in which the program gave a message. */
const [isTextKey, isTextValue, hasHeaders] = [1 << 16, 1 << 17, 1 << 18];
const [delayBytes, headerHeadBytes] = [8, 6];
/** The layout holds no more. The server refuses much less. */
const [nameLengthMax, delayMsMax] = [0xffff / 3, 2 ** 62];
/** JSON needs these around the parts of a message. */
const [lineBytes, nullLineBytes, keyBytes, headersBytes, pairBytes] = [17, 14, 13, 18, 8];
const [delayFieldBytes, tsFieldBytes] = [12, 9];
/** Longer text stays text in a line, because base64 would add a third. */
const shortLengthMax = 4096;
const [space, quote, backslash, tilde] = [0x20, 0x22, 0x5c, 0x7e];

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
type Writable = Uint8Array & { write?(text: string, at: number): number };
/** Node has this, and measures and writes text with it without a copy in between. */
const { Buffer } = globalThis as {
  Buffer?: { byteLength(text: string): number; allocUnsafeSlow(length: number): Writable };
};

function checked(data: Data, what?: string): Data {
  return (typeof data === "string" ? Buffer : data instanceof Uint8Array) ? data : toBytes(data, what);
}

const lengthOf = (data: Data) => (Buffer && typeof data === "string" ? Buffer.byteLength(data) : data.length);
const inBase64 = (length: number) => 4 * Math.ceil(length / 3);
const isLong = (data?: Data | null) => data != null && data.length > shortLengthMax;
const copyOf = (data: Data) => (typeof data === "string" ? data : toBytes(data));

/** Returns how many bytes JSON adds to a text, or undefined if the text does not fit JSON. */
function escapesIn(text: string): number | undefined {
  let escapes = 0;
  let isPrintable = true; // This spares most texts a second, slower pass.
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code === quote || code === backslash) escapes++;
    else if (code < space || code > tilde) isPrintable = false;
  }
  return isPrintable || fitsJSON(text) ? escapes : undefined;
}

/** A message that is checked and measured. It refers to the program's arrays until it is added or detached. */
export class Row {
  flags = hasBinaryExtra | hasServerTime;
  key: Data = "";
  value: Data = "";
  headers?: [Data, Data][];
  delayMs = 0;
  tsMs?: number;
  /** It is that of its key, value and extra. */
  length = 0;
  /** It is about the size of its line. Limits count this, so that they also hold for plain text. */
  bytes = lineBytes;

  /** Counting the escapes of a text takes time, so that is done only if its batch `isLimited`. */
  constructor(
    value: Data | null,
    { key, headers, delayMs, tsMs }: Omit<Message, "value">,
    readonly isLimited = false,
  ) {
    // Short values and keys are faster to measure, and for the server to read, in base64, if their lines have no more.
    const hasMore = Boolean(headers || delayMs) || tsMs != null;
    const keepsText = !isLimited || value === null || isLong(value) || isLong(key) || hasMore;
    if (value === null) {
      this.flags |= isNull;
      this.bytes = nullLineBytes;
    } else this.value = this.#count(value, "a value", isTextValue, keepsText);
    if (key != null) {
      this.key = this.#count(key, "a key", isTextKey, keepsText);
      this.flags |= hasKey;
      this.bytes += keyBytes;
    }
    if (headers) this.#addHeaders(headers);
    if (delayMs && Number.isFinite(Math.ceil(delayMs))) {
      this.delayMs = Math.max(0, Math.min(Math.ceil(delayMs), delayMsMax));
      this.flags |= hasDelay;
      this.length += delayBytes;
      this.bytes += delayFieldBytes + String(this.delayMs).length;
    }
    if (tsMs != null) {
      this.tsMs = checkedTsMs(tsMs);
      this.flags &= ~hasServerTime;
      this.bytes += tsFieldBytes + String(tsMs).length;
    }
  }

  #count(given: Data, what: string, textFlag: number, keepsText: boolean): Data {
    const data = checked(given, what);
    const length = lengthOf(data);
    let escapes: number | undefined;
    if (typeof given === "string" && keepsText) escapes = this.isLimited ? escapesIn(given) : 0;
    this.length += length;
    if (escapes === undefined) this.bytes += inBase64(length);
    else {
      this.flags |= textFlag;
      // A long text counts its row too, so that a full batch also fits in binary.
      this.bytes += length + escapes - "_b64".length + (isLong(given) ? rowBytes : 0);
    }
    return data;
  }

  #addHeaders(headers: Record<string, Data>): void {
    this.headers = headerEntries(headers).map(([name, data]) => {
      const pair: [Data, Data] = [checked(name.slice(0, nameLengthMax)), checked(data, `the header ${name}`)];
      const nameLength = lengthOf(pair[0]);
      const valueLength = lengthOf(pair[1]);
      this.length += headerHeadBytes + nameLength + valueLength;
      const escapes = escapesIn(name) ?? JSON.stringify(decoder.decode(toBytes(name))).length - `"${name}"`.length;
      this.bytes += pairBytes + nameLength + escapes + inBase64(valueLength);
      return pair;
    });
    this.flags |= hasHeaders;
    this.bytes += headersBytes - Math.min(this.headers.length, 1); // The last pair has no comma.
  }

  /** Copies the program's arrays, which it may change while this waits. */
  detach(): this {
    this.key = copyOf(this.key);
    this.value = copyOf(this.value);
    this.headers = this.headers?.map(([name, data]) => [name, copyOf(data)]);
    return this;
  }
}

/** A message whose texts have become bytes. */
export interface EncodedMessage extends Message {
  value: Uint8Array | null;
  key: Uint8Array | null;
  headers?: Record<string, Uint8Array>;
}

/** The last batch was collected here. Growing a new array for each would take longer than filling it. */
let spare: Writable | undefined;
const spareBytesMax = 1 << 20;

/** The messages of one request. */
export class Rows {
  #data: Writable = new Uint8Array(headBytes);
  #end = headBytes;
  /** Message i has its key, value and extra between the four positions from 3i on. */
  readonly #bounds = [headBytes];
  readonly #flags: number[] = [];
  /** Only the messages with a timestamp of their own have an element. */
  readonly #timestamps: number[] = [];
  #packed?: Uint8Array<ArrayBuffer>;

  static of(messages: readonly Message[]): Rows {
    const rows = new Rows();
    messages.forEach((message) => {
      if (typeof message !== "object" || message === null || ArrayBuffer.isView(message)) {
        throw wrongType("a message", "an object such as { value }", message);
      }
      rows.add(new Row(message.value, message));
    });
    return rows;
  }

  get count(): number {
    return this.#flags.length;
  }

  /** It is that of the binary batch. */
  get length(): number {
    return this.#end + rowBytes * this.count;
  }

  add(row: Row): void {
    if (this.#end + row.length > this.#data.length) this.#grow(this.#end + row.length);
    this.#write(row.key);
    const valueAt = this.#end;
    this.#write(row.value);
    const extraAt = this.#end;
    if (row.flags & hasDelay) {
      new DataView(this.#data.buffer).setBigUint64(extraAt, BigInt(row.delayMs), true);
      this.#end += delayBytes;
    }
    if (row.headers) for (const [name, data] of row.headers) this.#writeHeader(name, data);
    this.#bounds.push(valueAt, extraAt, this.#end);
    if (row.tsMs !== undefined) this.#timestamps[this.count] = row.tsMs;
    this.#flags.push(row.flags);
  }

  #grow(least: number): void {
    const length = Math.max(least, 2 * this.#data.length);
    const data = spare && spare.length >= length ? spare : (Buffer?.allocUnsafeSlow(length) ?? new Uint8Array(length));
    spare = undefined;
    data.set(this.#data);
    this.#data = data;
  }

  /** Returns how many bytes that were. */
  #write(data: Data): number {
    let { length } = data;
    if (typeof data !== "string") this.#data.set(data, this.#end);
    else if (length > 0) length = this.#data.write?.(data, this.#end) as number;
    this.#end += length;
    return length;
  }

  #writeHeader(name: Data, data: Data): void {
    const at = this.#end;
    this.#end += headerHeadBytes;
    setUint(this.#data, at, 2, this.#write(name));
    setUint(this.#data, at + 2, 4, this.#write(data));
  }

  #bound(index: number, field: number): number {
    return this.#bounds[3 * index + field] as number;
  }

  /** Returns the binary batch. Nothing may be added afterwards. */
  pack(): Uint8Array<ArrayBuffer> {
    if (this.#packed) return this.#packed;
    const packed = new Uint8Array(this.length);
    const view = new DataView(packed.buffer);
    packed.set(this.#data.subarray(0, this.#end));
    view.setUint32(0, this.count, true);
    view.setUint32(4, this.#end - headBytes, true);
    for (let i = 0, at = this.#end; i < this.count; i++, at += rowBytes) {
      view.setUint32(at + keyLengthAt, this.#bound(i, 1) - this.#bound(i, 0), true);
      view.setUint32(at + valueLengthAt, this.#bound(i, 2) - this.#bound(i, 1), true);
      view.setUint32(at + extraLengthAt, this.#bound(i, 3) - this.#bound(i, 2), true);
      view.setUint16(at + flagsAt, this.#flags[i] as number, true);
    }
    this.#timestamps.forEach((tsMs, i) => {
      view.setBigUint64(this.#end + i * rowBytes + tsAt, BigInt(tsMs), true);
    });
    if (this.#data.length <= spareBytesMax) spare = this.#data;
    this.#data = this.#packed = packed;
    return packed;
  }

  /** Returns a message as it was added. Its key and value may be views of the batch. */
  at(index: number): Message {
    const packed = this.pack();
    const flags = this.#flags[index] as number;
    const field = (number: number, textFlag: number) => {
      const bytes = packed.subarray(this.#bound(index, number), this.#bound(index, number + 1));
      return flags & textFlag ? decoder.decode(bytes) : bytes;
    };
    const value = flags & isNull ? null : field(1, isTextValue);
    const message: Message = { value, key: flags & hasKey ? field(0, isTextKey) : null };
    const [from, to] = [this.#bound(index, 2), this.#bound(index, 3)];
    if (flags & hasHeaders) message.headers = headersIn(packed.subarray(from, to), flags);
    if (flags & hasDelay) message.delayMs = Number(new DataView(packed.buffer).getBigUint64(from, true));
    if (!(flags & hasServerTime)) message.tsMs = this.#timestamps[index];
    return message;
  }

  /** Returns a message that the program may keep. */
  copyAt(index: number): EncodedMessage {
    const { value, key, ...rest } = this.at(index);
    const own = (data?: Data | null) => (data == null ? null : toBytes(data));
    return { value: own(value), key: own(key), ...rest } as EncodedMessage;
  }

  /** Returns the same messages as NDJSON, which every server takes. */
  toLines(): Uint8Array<ArrayBuffer> {
    return toBytes(this.#flags.map((_, index) => JSON.stringify(envelopeFields(this.at(index)))).join("\n"));
  }
}

function setUint(bytes: Uint8Array, at: number, length: number, value: number): void {
  for (let i = 0; i < length; i++) bytes[at + i] = value >>> (8 * i);
}

function getUint(bytes: Uint8Array, at: number, length: number): number {
  let value = 0;
  for (let i = length - 1; i >= 0; i--) value = 256 * value + (bytes[at + i] as number);
  return value;
}

/** The names of the last message's headers. The next usually has the same, and comparing is faster than decoding. */
const lastNames: string[] = [];

function nameAt(bytes: Uint8Array, from: number, to: number, index: number): string {
  const last = lastNames[index] ?? "";
  let isSame = last.length === to - from;
  for (let i = 0; isSame && i < last.length; i++) {
    isSame = last.charCodeAt(i) === bytes[from + i] && last.charCodeAt(i) < 0x80;
  }
  lastNames[index] = isSame ? last : decoder.decode(bytes.subarray(from, to));
  return lastNames[index];
}

/** Returns copies of the headers in a binary extra. */
export function headersIn(extra: Uint8Array, flags: number): Record<string, Uint8Array> {
  let headers: Record<string, Uint8Array> = {};
  for (let i = 0, at = flags & (hasDeliveryTime | hasDelay) ? delayBytes : 0; at < extra.length; i++) {
    const valueAt = at + headerHeadBytes + getUint(extra, at, 2);
    const name = nameAt(extra, at + headerHeadBytes, valueAt, i);
    at = valueAt + getUint(extra, at + 2, 4);
    if (!(at <= extra.length)) throw new SyntaxError("a header in a binary page is cut short");
    // An assignment to __proto__ would change the prototype.
    if (name === "__proto__") headers = { ...headers, [name]: extra.slice(valueAt, at) };
    else headers[name] = extra.slice(valueAt, at);
  }
  return headers;
}
