// Finding messages. A page holds every match between two sets of offsets, so it can be continued at either end:
// {messages, from, to, older, newer, topicID, unusable, warning, unavailable}. Its messages are newest first.

import { post } from './api.js';

export const pageMessages = 50;
const previewBytes = 2048; // of each value; the rest is fetched when a message is opened
const stepMs = 1000; // of one request, so that matches show while a long search goes on

export const search = (request, options) => post('/broker/search', request, { safe: true, exact: true, ...options });

// span is how many offsets a page covers.
export const span = ({ from, to }) => Object.keys(to).reduce((sum, p) => sum + to[p] - (from[p] ?? to[p]), 0);

// collect searches between from and to until it has a page or has seen everything. onStep gets the page so far.
export async function collect(request, { order, from, to }, signal, onStep = () => {}) {
  let page = null;
  for (let timeout = stepMs; ;) {
    const limit = pageMessages - (page?.messages.length ?? 0);
    const answer = await search({ ...request, order, from_offsets: from, to_offsets: to, limit, value_bytes: previewBytes },
      { query: { timeout_ms: timeout, partial: true }, silenceMs: timeout + 7000, signal });
    const part = {
      messages: order === 'newest' ? answer.messages : answer.messages.reverse(),
      from: answer.from_offsets, to: answer.to_offsets, older: answer.older, newer: answer.newer, topicID: answer.topic_id,
      unusable: !!answer.unusable, warning: answer.warnings?.[0], unavailable: answer.unavailable ?? 0,
    };
    if (!page) page = part;
    else page = order === 'newest' ? joined(page, part) : joined(part, page);
    if (answer.truncated_by !== 'time') return page;
    onStep(page);
    if (span(part) === 0) timeout = Math.min(2 * timeout, 60000);
    if (order === 'newest') to = part.from;
    else from = part.to;
  }
}

// touch tells that no offset lies between two pages.
export const touch = (newer, older) => Object.entries(newer.from).every(([p, from]) => from <= (older.to[p] ?? 0));

// joined is two pages that touch, as one.
export function joined(newer, older) {
  const unusable = newer.unusable || older.unusable, warning = newer.warning ?? older.warning;
  const unavailable = Math.max(newer.unavailable, older.unavailable); // both count up to the same end
  return { ...newer, unusable, warning, unavailable, messages: [...newer.messages, ...older.messages], from: { ...newer.from, ...older.from }, older: older.older };
}

// trimmed is a page without its oldest messages.
export function trimmed(page, most) {
  const from = { ...page.from };
  let { older } = page;
  for (const m of page.messages.slice(most).reverse()) {
    older += m.offset + 1 - from[m.partition];
    from[m.partition] = m.offset + 1;
  }
  return { ...page, from, older, messages: page.messages.slice(0, most) };
}

// whole is a message with all of its value.
export async function whole({ topic, decode }, m, signal) {
  if (!m.cut) return m;
  const at = (offset) => ({ [m.partition]: offset });
  const { messages } = await search({ topic, decode, partition: m.partition, from_offsets: at(m.offset), to_offsets: at(m.offset + 1) }, { signal });
  if (!messages.length) throw new Error(`The message at offset ${m.offset} has been deleted.`);
  return messages[0];
}
