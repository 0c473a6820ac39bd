// One message: a line in the list, shown in full when opened. A closed message is not parsed, and only the start of its
// value is kept.

import { h, field } from './dom.js';
import { address, post } from './api.js';
import { lineThatOpens } from './lines.js';
import { button, Facts } from './parts.js';
import { form } from './dialog.js';
import { topicField } from './names.js';
import { whole } from './search.js';
import { valueView } from './value.js';
import { asText, fromBase64, percentEncoded, preview } from './bytes.js';
import { bytes, count, dateTime, moment } from './format.js';

const keyOf = (m) => (m.key == null && m.key_b64 == null ? null : { text: m.key, base64: m.key_b64 });
const valueOf = (m) => (m.decoded ? { text: m.decoded } : { text: m.value, base64: m.value_b64 });

// headersOf lists names and values. The server adds header_pairs where an object would lose some, as with a repeated name.
const headersOf = (m) => m.header_pairs?.map(([name, base64]) => [name, asText(fromBase64(base64)) ?? `${base64} (base64)`]) ?? Object.entries(m.headers ?? {});

export const messageHeadings = { partition: 'Part.', offset: 'Offset', time: 'Time', key: 'Key', preview: 'Value' };

// messageRow is a line of the list; request is the search that found the message.
export function messageRow(m, request, say) {
  const key = keyOf(m);
  return lineThatOpens({
    partition: String(m.partition), offset: String(m.offset), time: moment(m.ts_ms), key: key && (preview(key) || 'empty'),
    preview: m.value === null ? 'null' : preview(valueOf(m)) || 'empty',
  }, async () => opened(await whole(request, m), request.topic, say));
}

function opened(m, topic, say) {
  const key = keyOf(m), headers = headersOf(m);
  const facts = new Facts({
    Partition: String(m.partition), Offset: count(m.offset), Time: dateTime(m.ts_ms), 'Uncompressed size': bytes(m.size),
    Key: key ? key.text ?? `${key.base64} (base64)` : 'none',
  });
  const headerFacts = new Facts();
  for (const [name, value] of headers) headerFacts.add(name, value);
  const copied = m.decoded ?? m.value ?? m.value_b64;
  const actions = m.value !== null && h('div', { class: 'actions' },
    button('Copy the value', () => copy(copied, copied === m.value_b64 ? 'The value is copied, in base64.' : 'The value is copied.', say)),
    button('Copy the message', () => copy(line(topic, m), 'The message is copied as a line of JSON.', say)),
    button('Send again', () => sendAgain(m, topic, say)));
  return [
    facts.node,
    headers.length > 0 && [h('h2', {}, 'Headers'), headerFacts.node],
    m.decode_error && h('p', { class: 'problem' }, `It cannot be decoded: ${m.decode_error}`),
    m.value === null ? h('p', {}, 'The value is null. In a compacted topic, that deletes the key.') : valueView(valueOf(m), m.decoded && 'decoded by its schema'),
    actions,
  ].flat().filter(Boolean);
}

// line is a message as consumers get it, which produce-ndjson and the command line client take again.
function line(topic, { partition, offset, ts_ms, key, key_b64, headers, header_pairs, value, value_b64 }) {
  return JSON.stringify({ topic, partition, offset, ts_ms, key, key_b64, headers, header_pairs, value, value_b64, null: value === null || undefined });
}

async function copy(content, done, say) {
  try {
    await navigator.clipboard.writeText(content);
    say(done);
  } catch { // there is no clipboard object on plain HTTP
    const put = (e) => {
      e.clipboardData.setData('text/plain', content);
      e.preventDefault();
    };
    document.addEventListener('copy', put);
    say(document.execCommand('copy') ? done : 'The browser does not allow copying here.');
    document.removeEventListener('copy', put);
  }
}

async function sendAgain(m, from, say) {
  const topic = topicField('Topic', from);
  const partition = h('input', { type: 'number', min: 0, max: 1023, value: m.partition, placeholder: 'by key' });
  const { key, key_b64, headers, header_pairs, value, value_b64 } = m;
  const byKey = key_b64 ? `&key=${percentEncoded(fromBase64(key_b64))}` : key === null ? '' : address`&key=${key}`;
  const place = () => (partition.value ? address`&partition=${partition.value}` : byKey);
  const sent = await form({
    title: 'Send this message again', action: 'Send', content: [topic.node, field('Partition', partition)],
    cost: () => ({ says: [`A new message with the same key, headers and value goes to the end of ${topic.control.value}. Every group that reads there will get it.`] }),
    submit: () => post(address`/broker/topics/${topic.control.value}/produce-ndjson?envelope=1` + place(), { key, key_b64, headers, header_pairs, value, value_b64, null: m.null }),
  });
  if (sent) say(`Written to partition ${sent.partition} at offset ${sent.first_offset}.`);
}

// download saves messages as NDJSON, each with its whole value.
export async function download(request, messages) {
  const parts = [];
  for (const m of messages) parts.push(new Blob([line(request.topic, await whole(request, m)), '\n']));
  save(new Blob(parts, { type: 'application/x-ndjson' }), `${request.topic}.ndjson`);
}

// save gives the user a file.
export function save(blob, name) {
  const href = URL.createObjectURL(blob);
  h('a', { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000);
}
