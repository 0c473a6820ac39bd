// The key-value browser. It lists a namespace by prefix, a page at a time, and shows one key with its value. An edit
// succeeds only if the key has not changed since it was shown (cas). An integer can also be incremented, whatever it is by then.

import { h, text, exactly, field, select, Table } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, pause } from './poll.js';
import { actor } from './actions.js';
import { confirm, form } from './dialog.js';
import { button, Facts } from './parts.js';
import { asText, fromBase64, fromHex, hex, layOut, percentEncoded } from './bytes.js';
import { valueView } from './value.js';
import { bytes, count, duration } from './format.js';

const pageKeys = 50;
const remembered = 'ayder.namespaces';

export async function show(context) {
  const [, namespace, key] = context.args;
  return key === undefined ? showList(context, namespace ?? '') : showKey(context, namespace, keyInAddress(key, context.rawArgs[2]));
}

// Keys are bytes. In addresses, and as names of rows, they stand percent-encoded.
const encoded = (k) => (k.key !== undefined ? encodeURIComponent(k.key) : percentEncoded(fromBase64(k.key_b64)));
const readable = (k) => k.key ?? `0x ${hex(fromBase64(k.key_b64))}`;

// keyInAddress is a key as a list has it. The router hands on as it stands what it cannot decode as text.
function keyInAddress(key, raw) {
  if (key !== raw || !/^(%[0-9a-f]{2})+$/i.test(raw)) return { key };
  return { key_b64: btoa(String.fromCharCode(...fromHex(raw.replaceAll('%', '')))) };
}

// An expiry is a time of Date.now, or null.
const expiryOf = ({ ttl_ms }) => (ttl_ms === null ? null : Date.now() + ttl_ms);
const timeLeft = (expiry) => (expiry === null ? 'never' : expiry > Date.now() ? duration(expiry - Date.now(), 2) : 'expired');

async function everySecond(signal, draw) {
  for (; !signal.aborted; await pause(1000, signal)) draw();
}

async function showList({ main, signal, say, remember: keepInAddress }, namespace) {
  const notice = new Notice();
  const known = recall();
  const ns = h('input', { required: true, list: 'namespaces', value: namespace || known[0] || '', autocomplete: 'off', spellcheck: 'false' });
  const prefix = h('input', { autocomplete: 'off', spellcheck: 'false', placeholder: 'all keys' });
  const controls = h('form', { class: 'panel controls' }, field('Namespace', ns), field('Prefix', prefix),
    h('div', { class: 'actions' }, h('button', { type: 'submit', class: 'primary' }, 'Show'),
      button('Put a key', putAndShow)),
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
      keepInAddress({}, address`#/kv/${listed}`);
      text(summary, `${page.count === 1 ? '1 key' : `${count(page.count)} keys`}${after || page.truncated ? ' on this page' : ''}`);
      table.node.hidden = false;
      table.update(page.keys.map((k) => ({ ...k, expiry: expiryOf(k), href: address`#/kv/${listed}/` + encoded(k) })));
      next.hidden = !page.truncated || page.next_after === undefined;
      next.onclick = () => load(page.next_after);
      first.hidden = !after;
    } catch (e) {
      if (!mine.aborted) notice.show(e);
    }
  }
  async function putAndShow() {
    const written = await put({ namespace: ns.value });
    if (!written) return;
    say(written.news);
    ns.value = written.namespace;
    await load();
    if (table.all?.some((k) => k.key === written.key)) return;
    prefix.value = written.key; // it is on a later page, or has another prefix
    await load();
  }
  everySecond(signal, () => table.all && table.update(table.all));
  first.onclick = () => load();
  controls.addEventListener('submit', (e) => {
    e.preventDefault();
    load();
  });
  if (ns.value) await load();
}

function keyTable() {
  return new Table('Keys', [
    { name: 'Key', node: (k) => exactly(h('a', { href: k.href }), readable(k)) },
    { name: 'Uncompressed size', num: true, text: (k) => bytes(k.size) },
    { name: 'CAS', num: true, text: (k) => count(k.cas) },
    { name: 'Expires in', text: (k) => timeLeft(k.expiry) },
  ], (k) => k.href, 'There is no such key.');
}

const recall = () => JSON.parse(sessionStorage.getItem(remembered) ?? '[]');

function remember(namespace) {
  sessionStorage.setItem(remembered, JSON.stringify([namespace, ...recall().filter((n) => n !== namespace)].slice(0, 20)));
}

async function showKey(context, namespace, k) {
  const { main, signal, say } = context;
  const notice = new Notice({ ofOneThing: true }), facts = new Facts();
  const shown = h('section', { class: 'panel', 'aria-label': 'Value' });
  const key = readable(k), list = address`#/kv/${namespace}`, path = address`/kv/${namespace}/` + encoded(k);
  let entry = null;
  const act = actor(context, notice, load, () => load().catch((e) => signal.aborted || notice.show(e)));
  const edit = button('Change', act(async ({ now }) => (await put({ namespace, key, path, entry: now }))?.news), 'primary');
  const add = button('Increment', act(() => increment({ key, path })));
  const gone = button('Delete', () => remove({ key, path, entry, say, list }), 'danger');
  add.hidden = edit.disabled = gone.disabled = true;
  main.append(h('p', { class: 'crumb' }, h('a', { href: '#/kv' }, 'Keys'), ' / ', h('a', { href: list }, namespace)),
    h('div', { class: 'head' }, exactly(h('h1'), key), h('div', { class: 'actions' }, edit, add, gone)), notice.node, shown);
  async function load() {
    const [value, meta] = await Promise.all([get(path, { signal }), get(`${path}/meta`, { signal })]);
    entry = { base64: value.value, cas: value.cas, history: value.history, expiry: expiryOf(meta) };
    notice.clear();
    facts.update({ 'Uncompressed size': bytes(meta.size), CAS: count(entry.cas), 'Expires in': timeLeft(entry.expiry) });
    shown.replaceChildren(facts.node, ...valueView({ base64: entry.base64 }));
    edit.disabled = gone.disabled = false;
    add.hidden = !/^\s*[+-]?\d+\s*$/.test(atob(entry.base64));
    return entry;
  }
  everySecond(signal, () => entry && facts.update({ 'Expires in': timeLeft(entry.expiry) }));
  await load().catch((e) => signal.aborted || notice.show(e));
}

// put asks for a value and writes it: a new key, or entry, the one that is shown. It resolves to {namespace, key, news}.
async function put({ namespace, key, path, entry }) {
  const stored = entry ? asText(fromBase64(entry.base64)) : '';
  const content = stored?.includes('\r') ? null : stored; // a textarea would change the line ends
  const inputs = {
    namespace: h('input', { required: true, value: namespace, autocomplete: 'off', spellcheck: 'false' }),
    key: h('input', { required: true, autocomplete: 'off', spellcheck: 'false' }),
    encoding: select({}, [['text', 'text'], ['base64', 'base64']]),
    value: h('textarea', { rows: 8, spellcheck: 'false' }),
    ttl: h('input', { type: 'number', min: 0, step: 'any', placeholder: 'never', value: entry?.expiry ? Math.max(1, Math.ceil((entry.expiry - Date.now()) / 1000)) : '' }),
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
  return got && { namespace: inputs.namespace.value, key: inputs.key.value, news: `Written; its CAS is now ${got.data.cas}.` };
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
  // A time that was not edited stays the same moment, however long the dialog was open.
  const ms = ttl.value === ttl.defaultValue && entry?.expiry ? Math.max(1, entry.expiry - Date.now()) : ttl.value && Math.round(ttl.value * 1000);
  return inWords(() => call('PUT', path, { query: { ...condition, ttl_ms: ms }, body }), entry);
}

// The dialog stays open if the answer is lost. Its idempotency key makes it safe to send the same amount again.
async function increment({ key, path }) {
  const by = h('input', { required: true, value: '1', pattern: '-?[0-9]+', title: 'A whole number, which may be negative', autocomplete: 'off' });
  const id = crypto.getRandomValues(new Uint32Array(4)).join('-');
  const got = await form({
    title: `Increment ${key}`, action: 'Add', content: [field('Amount', by)],
    submit: () => call('PATCH', path, { query: { increment: by.value, idempotency_key: `console-${id}:${by.value}` }, exact: true }),
  });
  return got && `Added; the sum is ${layOut(got.data.value)}.`;
}

// inWords says what a conflict means for the entry that was shown, or without one for a new key.
async function inWords(change, entry) {
  try {
    return await change();
  } catch (e) {
    if (e.code === 'cas_mismatch') {
      const changed = e.fields.current ? `was changed in the meantime: its CAS is ${e.fields.current} now` : 'no longer exists';
      e.message = `The key ${entry ? changed : 'already exists'}. Nothing was written.`;
    }
    throw e;
  }
}

async function remove({ key, path, entry, say, list }) {
  const gone = await confirm({
    title: 'Delete this key?', name: key, action: 'Delete the key', text: 'It is deleted only if nobody has changed it since it was shown.',
    submit: () => inWords(() => call('DELETE', path, { query: { cas: entry.cas, history: entry.history } }), entry),
  });
  if (!gone) return;
  location.hash = list;
  say(`The key ${key} is deleted.`);
}
