// Displays a value: JSON as a collapsible tree, text unchanged, anything else in hex. Only expanded parts are built, so
// a value of megabytes costs no more than a small one.

import { h } from './dom.js';
import { button } from './parts.js';
import { asText, dump, fromBase64, isExact, parseExact } from './bytes.js';
import { count, plural } from './format.js';

const textMax = 20000; // characters that are shown of a text or a string
const membersAtOnce = 100;
const linesOpen = 40; // lines of a tree that are open at first

// valueView returns a heading and the value, which is given as {text} or {base64}.
export function valueView({ text, base64 }, note) {
  const heading = (kind) => h('h2', {}, `Value (${[kind, note].filter(Boolean).join(', ')})`);
  if (text == null) {
    const bytes = fromBase64(base64);
    text = asText(bytes);
    if (text === null) return [heading('binary'), h('pre', {}, dump(bytes))];
  }
  const json = parsed(text);
  if (json) return [heading('JSON'), h('div', { class: 'tree' }, branch(null, json, { left: linesOpen }, true))];
  return [heading(text ? 'text' : 'empty'), h('pre', {}, shortened(text))];
}

function parsed(text) {
  try {
    return /^\s*[[{]/.test(text) ? parseExact(text) : null;
  } catch {
    return null;
  }
}

const shortened = (text) => (text.length > textMax ? `${text.slice(0, textMax)}… ${count(text.length - textMax)} more characters` : text);

// branch is a member with its name. It starts open if its lines fit into the budget.
function branch(name, value, budget, open = false) {
  const label = name !== null && h('span', { class: 'name' }, `${shortened(name)}: `);
  const names = value !== null && typeof value === 'object' && !isExact(value) ? Object.keys(value) : [];
  if (!names.length) return h('div', { class: 'leaf' }, label, h('span', { class: typeof value === 'string' ? 'string' : 'literal' }, shortened(JSON.stringify(value))));
  const size = Array.isArray(value) ? `[${plural(names.length, 'item')}]` : `{${plural(names.length, 'field')}}`;
  const members = h('div', { class: 'members' });
  const details = h('details', {}, h('summary', {}, label, h('span', { class: 'size' }, size)), members);
  function fill(from, budget) {
    const rest = names.length - from - membersAtOnce;
    const more = rest > 0 && button(`${count(rest)} more`, () => { more.remove(); fill(from + membersAtOnce, { left: 0 }); }, 'small');
    members.append(...names.slice(from, from + membersAtOnce).map((n) => branch(n, value[n], budget)), more || '');
  }
  if (open || names.length <= budget.left) {
    budget.left -= names.length;
    details.open = true;
    fill(0, budget);
  }
  details.addEventListener('toggle', () => members.hasChildNodes() || fill(0, { left: 0 }));
  return details;
}
