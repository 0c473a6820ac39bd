// The registered schemas.

import { h, field, select, Table } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, poll, retry } from './poll.js';
import { form } from './dialog.js';
import { button, crumb, Facts, head, input, panel, reveal } from './parts.js';
import { fromBase64, layOut, parseExact } from './bytes.js';
import { bytes } from './format.js';

const types = { avro: 'Avro', proto: 'Protobuf', json: 'JSON Schema' };
const samples = {
  avro: '{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}',
  proto: 'syntax = "proto3";\nmessage Order { int64 id = 1; }',
};

export async function show(context) {
  return context.args[1] ? showSchema(context, context.args[1]) : showList(context);
}

async function showList({ main, signal, say }) {
  const notice = new Notice();
  const table = new Table('Schemas', [
    { name: 'Schema', node: (s) => h('a', { href: `#/schemas/${s.id}` }, `Schema ${s.id}`) },
    { name: 'Type', text: (s) => types[s.type] },
    { name: 'Message', text: (s) => s.message ?? '–' },
    { name: 'Subjects', text: (s) => s.versions?.map((v) => `${v.subject} v${v.version}`).join(', ') ?? '–' },
  ], (s) => s.id, 'There is no schema yet. With one, messages in Avro or Protobuf can be read and queried.');
  main.append(head('Schemas', button('Add a schema', () => add(say), 'primary')), notice.node, table.node);
  poll(signal, notice, async () => table.update((await get('/broker/schemas', { signal })).schemas), 5000);
}

async function showSchema({ main, signal }, id) {
  const notice = new Notice();
  main.append(crumb('Schemas', '#/schemas'), h('h1', {}, `Schema ${id}`), notice.node);
  const s = await retry(signal, notice, () => get(address`/broker/schemas/${id}`, { signal }));
  const set = s.schema_text ? undefined : s.descriptor_set_b64;
  main.append(panel('Definition', new Facts({ Type: types[s.type], ...(s.message && { Message: s.message }) }).node,
    set && h('p', {}, `A descriptor set of ${bytes(fromBase64(set).length)}, here in base64:`), h('pre', {}, set ?? readable(s))));
}

function readable({ type, schema_text: source }) {
  try {
    return type === 'proto' ? source : layOut(parseExact(source));
  } catch {
    return source;
  }
}

async function add(say) {
  const type = select({}, Object.keys(samples).map((name) => [name, types[name]])), message = input({ placeholder: 'the only one' });
  const source = h('textarea', { rows: 10, required: true, spellcheck: 'false' });
  const added = await form({
    title: 'Add a schema', action: 'Add', content: [field('Type', type), field('Schema', source), field('Message', message)],
    cost() {
      reveal(message, type.value === 'proto');
      source.placeholder = samples[type.value];
      return { says: ['A schema cannot be changed or removed. Each new version gets an id of its own.'] };
    },
    submit: () => call('POST', '/broker/schemas', { body: JSON.stringify({ type: type.value, schema_text: source.value, message: message.disabled ? '' : message.value }) }),
  });
  if (!added) return;
  location.hash = `#/schemas/${added.data.id}`;
  say(added.status === 201 ? `Added as schema ${added.data.id}.` : `This is schema ${added.data.id} already.`);
}
