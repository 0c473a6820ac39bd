import { type Data, envelope, type Message, toBase64, toBytes, toRecord } from "./values.js";

/**
 * A short key and value are written in base64, because the server reads a batch of such lines many times faster. Longer
 * text stays text, or a third more could exceed the server's limit.
 */
const shortLengthMax = 4096;

/** A message in a batch, with its newline. */
export interface Line {
  text: string;
  bytes: number;
}

function isShort(data: unknown): data is Data {
  return (typeof data === "string" || data instanceof Uint8Array) && data.length <= shortLengthMax;
}

export function lineOf(value: Data | null, { key, headers, delayMs }: Omit<Message, "value">): Line {
  if (!isShort(value) || (key != null && !isShort(key)) || headers || delayMs) {
    return toLine(`${envelope({ value, key, headers, delayMs })}\n`);
  }
  const text = `{"value_b64":"${toBase64(value)}${key == null ? "" : `","key_b64":"${toBase64(key)}`}"}\n`;
  return { text, bytes: text.length };
}

export function toLine(text: string): Line {
  return { text, bytes: /[\u0080-\uffff]/.test(text) ? toBytes(text).length : text.length };
}

/** A message whose texts have become bytes. */
export interface EncodedMessage extends Message {
  value: Uint8Array | null;
  key: Uint8Array | null;
  headers?: Record<string, Uint8Array>;
}

/** Undoes `lineOf`, so that a producer need not keep each message twice. */
export function messageOf(text: string): EncodedMessage {
  const wire = JSON.parse(text);
  const { value, key, headers } = toRecord("", { ...wire, offset: 0 });
  return { value, key, ...(wire.header_pairs && { headers }), ...(wire.delay_ms && { delayMs: wire.delay_ms }) };
}
