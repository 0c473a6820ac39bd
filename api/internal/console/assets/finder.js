// The form above the messages: where to look, and for what.

import { h, field, select } from './dom.js';
import { address, get } from './api.js';
import { button, input, reveal, timeInput } from './parts.js';
import { topicField } from './names.js';
import { parseExact } from './bytes.js';
import { localTime } from './format.js';

const tests = [['eq', 'is'], ['ne', 'is not'], ['contains', 'contains'], ['gt', 'is above'], ['lt', 'is below']];

export class Finder {
  // params are those of the address, named like the controls.
  constructor(topicName, partition, params) {
    const topic = topicField('Topic', topicName);
    this.topic = topic.control;
    this.partition = h('input', { type: 'number', min: 0, max: 1023, placeholder: 'all', value: partition });
    const c = this.controls = {
      start: select({}, [['newest', 'the newest'], ['oldest', 'the beginning'], ['time', 'a time'], ['offset', 'an offset']]),
      time: timeInput(),
      offset: h('input', { type: 'number', min: 0, required: true, value: 0 }),
      format: select({}, [['', 'automatic']]),
      in: select({}, [['text', 'text'], ['key', 'key'], ['header', 'header'], ['field', 'field']]),
      name: input({ required: true }),
      test: select({}, tests),
      case: select({}, [['exact', 'exact'], ['any', 'ignore']]),
      for: input({ type: 'search', placeholder: 'anything' }),
    };
    c.time.value = localTime(Date.now() - 36e5);
    if (params.format) c.format.append(h('option', { value: params.format }, params.format.replace('-', ' schema ')));
    for (const [name, control] of Object.entries(c)) {
      if (params[name]) control.value = params[name];
      if (control.selectedIndex < 0) control.selectedIndex = 0;
    }
    topic.node.classList.add('wide');
    const wanted = field('Search for', c.for);
    wanted.classList.add('rest');
    // On a phone the other fields would push the messages off the screen, so they show only when they matter.
    const options = button('Options', () => { options.ariaExpanded = options.ariaExpanded !== 'true'; }, 'options');
    options.ariaExpanded = partition !== '' || Object.keys(params).some((name) => name !== 'for');
    this.node = h('form', { class: 'panel finder', 'aria-label': 'Find messages' },
      h('div', { class: 'row' }, topic.node, field('Partition', this.partition), field('Start at', c.start), field('Time', c.time), field('Offset', c.offset), field('Decode', c.format)),
      h('div', { class: 'row' }, field('Search in', c.in), field('Name', c.name), field('Test', c.test), field('Case', c.case), wanted, h('button', { type: 'submit', class: 'primary' }, 'Search'), options));
    this.node.addEventListener('invalid', () => { options.ariaExpanded = true; }, true);
    this.arrange();
    this.node.addEventListener('change', ({ target }) => {
      this.arrange();
      const typing = [c.in, c.name, c.test, c.for].includes(target); // a search is sent when it is complete
      if (!typing && this.node.checkValidity()) this.node.requestSubmit();
    });
  }

  arrange() {
    const c = this.controls;
    reveal(c.time, c.start.value === 'time');
    reveal(c.offset, c.start.value === 'offset');
    reveal(c.name, c.in.value === 'header' || c.in.value === 'field');
    reveal(c.test, c.in.value !== 'text');
    c.name.placeholder = c.in.value === 'field' ? 'user.id' : '';
  }

  // offerSchemas adds the registered schemas to the ways of decoding.
  async offerSchemas(signal) {
    const { format } = this.controls;
    for (const s of (await get('/broker/schemas', { signal })).schemas) {
      if (s.type === 'json') continue; // JSON is read without one
      const value = `${s.type}-${s.id}`;
      if (value !== format.value) format.append(h('option', { value }, `${s.type} schema ${s.id} ${s.message ?? ''}`.trim()));
    }
  }

  // params are what the address needs to bring this form back.
  params() {
    return Object.fromEntries(Object.entries(this.controls).filter(([, c]) => !c.disabled && c.selectedIndex !== 0).map(([name, c]) => [name, c.value]));
  }

  // request is what all pages of this search have in common.
  request() {
    const [type, id] = this.controls.format.value.split('-');
    return {
      topic: this.topic.value, partition: this.partition.value ? Number(this.partition.value) : undefined,
      decode: type ? { type, schema_id: Number(id) } : undefined, filter: this.filter(),
    };
  }

  filter() {
    const { in: { value: place }, name: { value: name }, test: { value: op }, for: { value } } = this.controls;
    const subject = { text: { part: 'value' }, key: { part: 'key' }, header: { header: name }, field: { field: name } }[place];
    if (value === '') return subject.part ? [] : [{ ...subject, op: 'exists' }];
    const asText = { ...subject, op: place === 'text' ? 'contains' : op, value, ignore_case: this.controls.case.value === 'any' || undefined };
    if (place !== 'field' || !/^(-?(0|[1-9]\d*)(\.\d+)?|true|false|null)$/.test(value)) return [asText];
    const literal = { ...subject, op, value: parseExact(value) };
    if ((op === 'gt' || op === 'lt') && /\d/.test(value)) return [literal]; // as text, "9" would be above "10"
    // 42 may be a number or a string in the message, and whoever searches should not have to know.
    return [{ [op === 'ne' ? 'all' : 'any']: [asText, literal] }];
  }

  // start is where the first page begins: {order, from}.
  async start(signal) {
    const { start: { value: start }, time, offset } = this.controls;
    if (start === 'newest' || start === 'oldest') return { order: start };
    const query = start === 'time' ? { from_ts_ms: Math.max(0, new Date(time.value).getTime()) } : {};
    const { partition_list: list } = await get(address`/broker/topics/${this.topic.value}`, { query, signal });
    return { order: 'oldest', from: Object.fromEntries(list.map((p) => [p.partition, start === 'time' ? p.offset_at_time : Number(offset.value)])) };
  }
}
