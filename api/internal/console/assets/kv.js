// The key-value browser. It lists a namespace by prefix, a page at a time, and shows one key with its value. An edit
// succeeds only if the key has not changed since it was shown (cas). An integer can also be incremented, whatever it is by then.

import { h, text, field, select, Table } from './dom.js';
import { address, call, get } from './api.js';
import { Notice } from './poll.js';
import { confirm, form } from './dialog.js';
import { asText, fromBase64, hex, layOut, percentEncoded } from './bytes.js';
import { valueView } from './value.js';
import { bytes, count, duration } from './format.js';

const pageKeys = 50;
const remembered = 'ayder.namespaces';

export async function show(context) {
  const [, namespace, key] = context.args;
  return key === undefined ? showList(context, namespace ?? '') : showKey(context, namespace, key);
}

// Keys are bytes. In addresses, and as names of rows, they stand percent-encoded.
const encoded = (k) => (k.key !== undefined ? encodeURIComponent(k.key) : percentEncoded(fromBase64(k.key_b64)));
const readable = (k) => k.key ?? `0x ${hex(fromBase64(k.key_b64))}`;
// A key that is not text cannot be decoded by the router, which then hands it on as it stands.
const pathOf = (namespace, key) => `/kv/${encodeURIComponent(namespace)}/${isEscaped(key) ? key : encodeURIComponent(key)}`;

function isEscaped(key) {
  if (!/^(%[0-9a-f]{2})+$/.test(key)) return false;
  try {
    decodeURIComponent(key);
    return false; // text that looks like it
  } catch {
    return true;
  }
}

async function showList({ main, signal, say }, namespace) {
  const notice = new Notice();
  const known = recall();
  const ns = h('input', { required: true, list: 'namespaces', value: namespace || known[0] || '', autocomplete: 'off', spellcheck: 'false' });
  const prefix = h('input', { autocomplete: 'off', spellcheck: 'false', placeholder: 'all keys' });
  const controls = h('form', { class: 'panel controls' }, field('Namespace', ns), field('Prefix', prefix),
    h('div', { class: 'actions' }, h('button', { type: 'submit', class: 'primary' }, 'Show'),
      h('button', { type: 'button', onclick: () => put({ namespace: ns.value, say, done: load }) }, 'Put a key')),
    h('datalist', { id: 'namespaces' }, known.map((n) => h('option', { value: n }))));
  const summary = h('p', { class: 'summary', role: 'status' });
  const table = keyTable();
  const next = h('button', { type: 'button', hidden: true }, 'Next page');
  const first = h('button', { type: 'button', hidden: true }, 'First page');
  main.append(h('h1', {}, 'Keys'), controls, notice.node, summary, table.node, h('div', { class: 'actions' }, first, next));
  table.node.hidden = true;

  let asking;
  async function load(after) {
    asking?.abort();
    const mine = AbortSignal.any([signal, (asking = new AbortController()).signal]), listed = ns.value;
    notice.clear();
    try {
      const page = await get(address`/kv/${listed}`, { query: { prefix: prefix.value, limit: pageKeys, after }, signal: mine });
      remember(listed);
      text(summary, `${page.count === 1 ? '1 key' : `${count(page.count)} keys`}${after || page.truncated ? ' on this page' : ''}`);
      table.node.hidden = false;
      table.update(page.keys.map((k) => ({ ...k, href: address`#/kv/${listed}/` + encoded(k) })));
      next.hidden = !page.truncated || page.next_after === undefined;
      next.onclick = () => load(page.next_after);
      first.hidden = !after;
    } catch (e) {
      if (!mine.aborted) notice.show(e);
    }
  }
  first.onclick = () => load();
  controls.addEventListener('submit', (e) => {
    e.preventDefault();
    load();
  });
  if (ns.value) await load();
}

function keyTable() {
  return new Table('Keys', [
    { name: 'Key', node: (k) => h('a', { href: k.href }, readable(k)) },
    { name: 'Uncompressed size', num: true, text: (k) => bytes(k.size) },
    { name: 'CAS', num: true, text: (k) => count(k.cas) },
    { name: 'Expires in', text: (k) => (k.ttl_ms === null ? 'never' : duration(k.ttl_ms)) },
  ], (k) => k.href, 'There is no such key.');
}

const recall = () => JSON.parse(sessionStorage.getItem(remembered) ?? '[]');

function remember(namespace) {
  sessionStorage.setItem(remembered, JSON.stringify([namespace, ...recall().filter((n) => n !== namespace)].slice(0, 20)));
}

async function showKey({ main, signal, say }, namespace, key) {
  const notice = new Notice();
  const shown = h('section', { class: 'panel', 'aria-label': 'Value' });
  const list = `#/kv/${encodeURIComponent(namespace)}`;
  const path = pathOf(namespace, key);
  let entry = null;
  const edit = h('button', { type: 'button', class: 'primary', disabled: true, onclick: () => put({ namespace, key, path, entry, say, done: load }) }, 'Change');
  const add = h('button', { type: 'button', hidden: true, onclick: () => increment({ key, path, say, done: load }) }, 'Increment');
  const gone = h('button', { type: 'button', class: 'danger', disabled: true, onclick: () => remove({ key, path, entry, say, list }) }, 'Delete');
  main.append(h('p', { class: 'crumb' }, h('a', { href: '#/kv' }, 'Keys'), ' / ', h('a', { href: list }, namespace)),
    h('div', { class: 'head' }, h('h1', {}, key), h('div', { class: 'actions' }, edit, add, gone)), notice.node, shown);
  async function load() {
    notice.clear();
    try {
      const [value, meta] = await Promise.all([get(path, { signal }), get(`${path}/meta`, { signal })]);
      entry = { base64: value.value, cas: value.cas, history: value.history, ttl: meta.ttl_ms };
      showValue(shown, entry, meta.size);
    } catch (e) {
      if (signal.aborted) return;
      shown.replaceChildren();
      notice.show(e);
    }
    edit.disabled = gone.disabled = entry === null;
    add.hidden = entry === null || !/^\s*[+-]?\d+\s*$/.test(atob(entry.base64));
  }
  await load();
}

function showValue(section, { base64, cas, ttl }, size) {
  const facts = [['Uncompressed size', bytes(size)], ['CAS', count(cas)], ['Expires in', ttl === null ? 'never' : duration(ttl)]];
  section.replaceChildren(
    h('dl', { class: 'facts' }, facts.map(([name, v]) => h('div', {}, h('dt', {}, name), h('dd', {}, v)))),
    ...valueView({ base64 }));
}

// put asks for a value and writes it: a new key, or entry, the one that is shown.
async function put({ namespace, key, path, entry, say, done }) {
  const stored = entry ? asText(fromBase64(entry.base64)) : '';
  const content = stored?.includes('\r') ? null : stored; // a textarea would change the line ends
  const inputs = {
    namespace: h('input', { required: true, value: namespace, autocomplete: 'off', spellcheck: 'false' }),
    key: h('input', { required: true, autocomplete: 'off', spellcheck: 'false' }),
    encoding: select({}, [['text', 'text'], ['base64', 'base64']]),
    value: h('textarea', { rows: 8, spellcheck: 'false' }),
    ttl: h('input', { type: 'number', min: 0, step: 'any', placeholder: 'never', value: entry?.ttl ? Math.ceil(entry.ttl / 1000) : '' }),
    guard: select({}, entry ? [['cas', `only if it is unchanged (CAS ${entry.cas})`], ['any', 'whatever it is now']]
      : [['new', 'only if it does not exist'], ['any', 'whatever it is now']]),
  };
  inputs.encoding.value = content === null ? 'base64' : 'text';
  inputs.value.value = content ?? entry.base64;
  const got = await form({
    title: entry ? `Change ${key}` : 'Put a key', action: 'Write',
    content: [!entry && [field('Namespace', inputs.namespace), field('Key', inputs.key)], field('Value is', inputs.encoding), field('Value', inputs.value),
      field('Expires in (seconds)', inputs.ttl), field('Write', inputs.guard)].flat().filter(Boolean),
    submit: () => write(path ?? address`/kv/${inputs.namespace.value}/${inputs.key.value}`, inputs, entry),
  });
  if (!got) return;
  say(`Written; its CAS is now ${got.data.cas}.`);
  await done();
}

async function write(path, { encoding, value, ttl, guard }, entry) {
  let body = value.value;
  if (encoding.value === 'base64') {
    try {
      body = fromBase64(body.replace(/\s/g, ''));
    } catch {
      throw new Error('The value is not base64.');
    }
  }
  const condition = { cas: { cas: entry?.cas, history: entry?.history }, new: { cas: 0 }, any: {} }[guard.value];
  return inWords(() => call('PUT', path, { query: { ...condition, ttl_ms: ttl.value ? Math.round(Number(ttl.value) * 1000) : undefined }, body }));
}

// The dialog stays open if the answer is lost. Its idempotency key makes it safe to send the same amount again.
async function increment({ key, path, say, done }) {
  const by = h('input', { required: true, value: '1', pattern: '-?[0-9]+', title: 'A whole number, which may be negative', autocomplete: 'off' });
  const id = crypto.getRandomValues(new Uint32Array(4)).join('-');
  const got = await form({
    title: `Increment ${key}`, action: 'Add', content: [field('Amount', by)],
    submit: () => call('PATCH', path, { query: { increment: by.value, idempotency_key: `console-${id}:${by.value}` }, exact: true }),
  });
  if (!got) return;
  say(`Added; the sum is ${layOut(got.data.value)}.`);
  await done();
}

// inWords says what a conflict means.
async function inWords(change) {
  try {
    return await change();
  } catch (e) {
    if (e.code === 'cas_mismatch') {
      e.message = e.fields.current ? `The key was changed in the meantime: its CAS is ${e.fields.current} now. Nothing was written.`
        : 'The key no longer exists. Nothing was written.';
    }
    throw e;
  }
}

async function remove({ key, path, entry, say, list }) {
  const gone = await confirm({
    title: 'Delete this key?', name: key, action: 'Delete the key', text: 'It is deleted only if nobody has changed it since it was shown.',
    submit: () => inWords(() => call('DELETE', path, { query: { cas: entry.cas, history: entry.history } })),
  });
  if (!gone) return;
  location.hash = list;
  say(`The key ${key} is deleted.`);
}
