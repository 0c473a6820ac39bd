// Example queries, built from the fields of a topic's newest messages.

import { get } from './api.js';
import { search } from './search.js';
import { largestTopics } from './names.js';
import { fromBase64 } from './bytes.js';
import { duration, isTime } from './format.js';

const sampled = 50; // messages
const partnersTried = 6; // topics in which a field to join by is looked for
const windowSizes = [1e3, 5e3, 1e4, 3e4, 6e4, 3e5, 6e5, 18e5, 36e5, 216e5, 864e5, 6048e5];
const windowsMax = 80;

// sample is {source, fields, newestMs}; fields maps a path to the values that were seen there.
async function sample(topic, signal) {
  const { messages } = await search({ topic, limit: sampled, value_bytes: 16384 }, { signal });
  const fields = new Map();
  const walk = (value, path, depth) => {
    if (value === null || Array.isArray(value)) return;
    if (typeof value !== 'object') fields.set(path, [...fields.get(path) ?? [], value]);
    else if (depth < 3) for (const [name, inner] of Object.entries(value).slice(0, 50)) walk(inner, (path && `${path}.`) + name.replace(/[.\\]/g, '\\$&'), depth + 1);
  };
  for (const m of messages) {
    try {
      walk(JSON.parse(m.decoded ?? m.value), '', 0);
    } catch {
      // not JSON, or cut
    }
  }
  fields.delete('');
  return { source: { topic, decode: await decodeOf(messages.find((m) => m.decoded), signal) }, fields, newestMs: messages[0]?.ts_ms };
}

// decodeOf is how a query has to decode a message that names its schema.
async function decodeOf(m, signal) {
  if (!m) return undefined;
  const bytes = m.value_b64 ? fromBase64(m.value_b64) : new TextEncoder().encode(m.value);
  const { type = 'json' } = await get(`/broker/schemas/${new DataView(bytes.buffer).getUint32(1)}`, { any: true, signal });
  return { type, encoding: 'confluent' };
}

const isID = (name) => /(^|[._])id$|[a-z]Id$/.test(name);
const distinct = (values) => new Set(values).size;

// examples returns pairs of a name and a request.
export async function examples(topic, signal) {
  const [own, { messages: [oldest] }] = await Promise.all([sample(topic, signal), search({ topic, order: 'oldest', limit: 1, value_bytes: 1 }, { signal })]);
  const { source } = own, fields = [...own.fields];
  const numbers = fields.filter(([, values]) => typeof values[0] === 'number');
  const [number, seen] = numbers.find(([name, values]) => !isID(name) && values[0] < 1e9) ?? numbers[0] ?? [];
  const words = fields.filter(([, values]) => typeof values[0] !== 'number').sort(([, a], [, b]) => distinct(a) - distinct(b));
  const [kind] = words.find(([, values]) => distinct(values) > 1 && distinct(values) <= values.length / 2) ?? words[0] ?? [];
  const spanMs = isTime(own.newestMs) && isTime(oldest?.ts_ms) ? own.newestMs - oldest.ts_ms : 0;
  const window = { type: 'tumbling', size_ms: windowSizes.find((ms) => spanMs / ms <= windowsMax) ?? windowSizes.at(-1) };
  const per = `per ${duration(window.size_ms)}`, count = { op: 'count' }, total = { op: 'sum', field: number };
  return [
    [`Messages ${per}`, { source, window, aggregate: { measures: [count] } }],
    kind && number && [`Sum of ${number} ${per}, by ${kind}`, { source, window, aggregate: { group_by: [kind], measures: [total, count] } }],
    kind && [`Count by ${kind}`, { source, aggregate: { group_by: [kind], measures: [count] } }],
    number && [`Range of ${number}`, { source, aggregate: { measures: ['min', 'avg', 'max'].map((op) => ({ op, field: number })) } }],
    number && [`Messages with a high ${number}`, { source, filter: [{ field: number, op: 'ge', value: seen.toSorted((a, b) => a - b)[Math.floor(seen.length * 0.9)] }] }],
    ['The first messages', { source }],
  ].filter(Boolean);
}

// joinExample joins a topic with a large one that shares an id with it, else with itself. null: it has no fields.
export async function joinExample(topic, signal) {
  const others = (await largestTopics(partnersTried, signal)).filter((t) => t.topic !== topic && t.messages);
  const own = await sample(topic, signal), names = [...own.fields.keys()];
  const join = (other, left_key, right_key) => [`Join with ${other.source.topic} on ${right_key}`,
    { left: own.source, right: other.source, on: { left_key, right_key }, window: { size_ms: 60000 } }];
  for (const t of others) {
    const other = await sample(t.topic, signal).catch(() => own);
    if (other === own) continue;
    const foreign = [...other.fields.keys()].find((name) => isID(name) && name.length > 3 && topic.includes(name.replace(/_?id$/i, '')));
    if (foreign && own.fields.has('id')) return join(other, 'id', foreign);
    const shared = names.find((name) => isID(name) && name !== 'id' && other.fields.has(name));
    if (shared) return join(other, shared, shared);
  }
  const key = names.find(isID) ?? names[0];
  return key ? join(own, key, key) : null;
}
