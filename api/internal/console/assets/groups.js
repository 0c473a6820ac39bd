// The list of groups, largest lag first.

import { h, Table } from './dom.js';
import { Notice } from './poll.js';
import { pagedList } from './list.js';
import { columns } from './lag.js';
import { showGroup } from './group.js';

const sorts = [['-lag', 'largest lag'], ['-lost', 'most lost'], ['name', 'name'], ['-members', 'most members']];
const topicsNamed = 3;

// reads names a group's patterns first, since the first few of thousands of topics say little.
function reads({ patterns = [], topics }) {
  const named = topics.slice(0, topicsNamed).join(', ') + (topics.length > topicsNamed ? ', …' : '');
  return patterns.length ? `${patterns.join(' and ')} (${named || 'no topic yet'})` : named;
}

export async function show(context) {
  if (context.args[1]) return showGroup(context, context.args[1]);
  const notice = new Notice();
  const topics = { name: 'Topics', text: reads };
  const table = new Table('Groups', [columns.group, columns.state, topics, columns.members, columns.lagAndCourse, columns.lost],
    (g) => g.group, 'No group that this token may see has commits or members.');
  const list = pagedList(context, { path: '/broker/groups', query: { whole_topics: 1 }, noun: 'group', sorts, table, notice });
  context.main.append(h('h1', {}, 'Groups'), notice.node, ...list.nodes);
}
