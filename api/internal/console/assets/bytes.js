// Decoding and displaying bytes that may be text, JSON or binary.

export const fromBase64 = (text) => Uint8Array.fromBase64?.(text) ?? Uint8Array.from(atob(text), (c) => c.charCodeAt(0));
export const fromHex = (text) => Uint8Array.from(text.match(/../g) ?? [], (pair) => parseInt(pair, 16));
export const hex = (bytes) => Array.from(bytes, (b) => b.toString(16).padStart(2, '0')).join(' ');
export const percentEncoded = (bytes) => Array.from(bytes, (b) => `%${b.toString(16).padStart(2, '0')}`).join('');

// asText returns bytes as text, or null if they are none.
export function asText(bytes) {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    return /[\x00-\x08\x0e-\x1a\x1c-\x1f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

// parseExact is JSON.parse, except that a number which JavaScript would round keeps its text. JSON.stringify writes such
// a number as it came. A browser without JSON.rawJSON rounds.
export function parseExact(json) {
  if (!JSON.rawJSON || !/\d[\d.]{15}|\de/i.test(json)) return JSON.parse(json); // a reviver is slow
  return JSON.parse(json, (_, value, { source }) => (typeof value === 'number' && source !== String(value) ? JSON.rawJSON(source) : value));
}

export const isExact = (value) => JSON.isRawJSON?.(value) ?? false;

// toNumber is a number of parseExact for arithmetic; anything else stays as it is.
export const toNumber = (value) => (isExact(value) ? Number(value.rawJSON) : value);

const lineMax = 100;

// layOut writes a value as JSON for people: what fits on a line stays on one.
export function layOut(value, indent = '') {
  if (value === null || typeof value !== 'object' || isExact(value)) return JSON.stringify(value);
  const list = Array.isArray(value), [open, close] = list ? '[]' : '{}', inner = `${indent}  `;
  const members = Object.entries(value).filter(([, v]) => v !== undefined).map(([name, v]) => (list ? '' : `${JSON.stringify(name)}: `) + layOut(v, inner));
  const line = open + members.join(', ') + close;
  if (!members.length || (indent && line.length + indent.length < lineMax && !line.includes('\n'))) return line;
  return `${open}\n${inner}${members.join(`,\n${inner}`)}\n${indent}${close}`;
}

const dumpBytesMax = 4096; // shown as hex; more of them help nobody

// dump shows bytes in hex and ASCII, eight a line so that it fits on a phone.
export function dump(bytes) {
  const lines = [];
  for (let at = 0; at < Math.min(bytes.length, dumpBytesMax); at += 8) {
    const part = bytes.subarray(at, at + 8);
    const ascii = Array.from(part, (b) => (b > 31 && b < 127 ? String.fromCharCode(b) : '·')).join('');
    lines.push(`${at.toString(16).padStart(4, '0')}  ${hex(part).padEnd(23)}  ${ascii}`);
  }
  if (bytes.length > dumpBytesMax) lines.push(`… ${bytes.length - dumpBytesMax} more bytes`);
  return lines.join('\n');
}

// preview is the start of {text} or {base64}, for one line.
export function preview({ text, base64 }) {
  return text == null ? hex(fromBase64(base64.slice(0, 44))) : text.slice(0, 300).replace(/\s+/g, ' ');
}
