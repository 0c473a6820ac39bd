// Edges: the links of other servers that call this one. They are part of the page of runners.

import { h, text, Table } from './dom.js';
import { address, call, get } from './api.js';
import { confirm } from './dialog.js';
import { button, link, panel, stateBadge } from './parts.js';
import { count, moment } from './format.js';

const states = { connected: 'good', expected: 'warn', silent: 'bad' };
const rowsMax = 200;

export class Edges {
  constructor(say) {
    this.more = h('p');
    this.table = new Table('Edges', [
      { name: 'Edge', text: (e) => e.name },
      { name: 'Topic', node: (e) => link('messages', e.topic) },
      { name: 'Direction', text: (e) => e.direction },
      { name: 'State', node: () => stateBadge(states) },
      { name: 'Last contact', text: (e) => moment(e.last_contact_ms) },
      { name: 'Action', node: (e) => button('Forget', () => forget(e, say), 'small') },
    ], (e) => `${e.topic} ${e.name} ${e.direction}`);
    this.node = panel('Edges', this.table.node, this.more);
    this.node.hidden = true;
  }

  async update(signal) {
    const { edges, total } = await get(`/broker/edges?sort=last_contact_ms&limit=${rowsMax}`, { signal });
    this.node.hidden = edges.length === 0;
    // Living edges would swap places at every contact.
    this.table.update(edges.sort((a, b) => (b.state === 'silent') - (a.state === 'silent') || a.name.localeCompare(b.name) || a.topic.localeCompare(b.topic)));
    text(this.more, total > edges.length ? `These are the ${edges.length} of ${count(total)} that have not called for longest. "ayder link list" shows all.` : '');
  }
}

async function forget({ name, topic }, say) {
  const gone = await confirm({
    title: 'Forget this edge?', name, action: 'Forget the edge',
    text: 'Its messages and positions stay. It is listed again if it calls.', submit: () => call('DELETE', address`/broker/topics/${topic}/edges?name=${name}`),
  });
  if (gone) say(`Edge ${name} is forgotten.`);
}
