// The list of topics with their produce rates, and the form that creates one.

import { h, badge, field, select, Table } from './dom.js';
import { call, get } from './api.js';
import { Notice } from './poll.js';
import { actor } from './actions.js';
import { form } from './dialog.js';
import { button, head, link, nameInput } from './parts.js';
import { pagedList } from './list.js';
import { showTopic } from './topic.js';
import { finishedGo, kept, retentionFields } from './retention.js';
import { deleteByPattern, retainByPattern } from './topicpatterns.js';
import { bytes, count, plural, rate, sum, uncompressed } from './format.js';

const sorts = [['name', 'name'], ['-messages', 'most messages'], ['-bytes', 'largest size'], ['-partitions', 'most partitions']];

export async function show(context) {
  if (context.args[1]) return showTopic(context, context.args[1]);
  const notice = new Notice();
  const rates = new Rates();
  const table = new Table('Topics', [
    { name: 'Topic', node: (t) => h('span', {}, link('messages', t.topic), t.mode === 'rocket' && [' ', badge('warn', 'in memory')], t.compact && [' ', badge('', 'compacted')], t.evicted_bytes > 0 && [' ', badge('', 'partly evicted')]) },
    { name: 'Partitions', num: true, text: (t) => count(t.partitions) },
    { name: 'Messages', num: true, text: (t) => count(t.messages) },
    { name: 'Uncompressed size', num: true, text: (t) => bytes(t.bytes) + (t.evicted_bytes ? ` (${bytes(Math.max(0, t.bytes - t.evicted_bytes))} local)` : '') },
    { name: 'Messages in', num: true, text: (t) => rates.messages(t) },
    { name: 'Uncompressed in', num: true, text: (t) => rates.bytes(t) },
  ], (t) => t.id, 'There is no topic yet. Create one, or produce to a name that does not exist.');
  const list = pagedList(context, { path: '/broker/topics', noun: 'topic', sorts, table, notice, prepare: (topics) => rates.note(topics) });
  const acting = (read) => actor(context, notice, read, async () => list.refresh());
  const policies = () => get('/broker/retention', { signal: context.signal });
  context.main.append(head('Topics', button('Create a topic', () => create(context.say, list.refresh), 'primary'),
    button('Retention by pattern', acting(policies)(retainByPattern)), button('Delete by pattern', acting()(deleteByPattern), 'danger')), notice.node, ...list.nodes);
}

// Rates are what came in per second between two looks. Retention takes bytes away meanwhile; then the mean size of a
// message must do. A rocket topic's offsets jump by 2^32 when its node starts: that is no message.
export class Rates {
  constructor() {
    this.before = new Map();
    this.now = new Map();
  }

  note(topics) {
    const at = performance.now();
    this.now = new Map(topics.map((t) => {
      const was = this.before.get(t.id);
      const seconds = was ? (at - was.at) / 1000 : 0;
      const came = was ? t.appended - was.appended : 0;
      const plain = was && t.messages - was.messages === came;
      const size = plain ? t.bytes - was.bytes : came * (t.bytes / t.messages || 0);
      return [t.id, seconds && came >= 0 && came < 2 ** 31 ? { came: came / seconds, size: Math.max(0, size) / seconds } : null];
    }));
    this.before = new Map(topics.map((t) => [t.id, { ...t, at }]));
  }

  // total is of all topics together, or null before the second look.
  total() {
    const known = [...this.now.values()].filter(Boolean);
    return known.length ? { came: sum(known, (r) => r.came), size: sum(known, (r) => r.size) } : null;
  }

  messages(t) {
    const r = this.now.get(t.id);
    return r ? rate(r.came) : '–';
  }

  bytes(t) {
    const r = this.now.get(t.id);
    return r ? `${bytes(r.size)}/s` : '–';
  }
}

async function create(say, refresh) {
  const name = nameInput();
  const partitions = h('input', { type: 'number', min: 1, max: 1024, value: 8, required: true });
  const mode = select({}, [['sealed', 'sealed: on disk, durable'], ['compact', 'compacted: on disk, the newest of each key'], ['rocket', 'rocket: in memory, lost on restart']]);
  const retention = retentionFields({});
  const made = await form({
    title: 'Create a topic', action: 'Create',
    content: [field('Name', name, 'Letters, digits, dots, underscores and hyphens.'), field('Partitions', partitions), field('Messages are', mode), retention.nodes],
    cost() {
      const n = Number(partitions.value), policy = retention.policy();
      if (mode.value === 'compact') return { says: [`Every message needs a key, and replaces the older ones of that key. ${kept(policy)}`, 'Partitions cannot be added once it has messages.'] };
      const room = policy.max_bytes ? `It will hold up to ${uncompressed(policy.max_bytes * n)}.` : policy.ttl_ms || policy.retain || mode.value === 'rocket' ? '' : 'It grows until you delete messages.';
      return {
        says: [`Up to ${plural(n, 'member')} of a group can share it. Partitions can be added later, but not removed.`, `${kept(policy)} ${room}`, policy.retain && finishedGo,
          !(policy.ttl_ms && policy.max_bytes) && 'If there is a policy for a pattern or for all topics, it applies where you set no limit.'],
      };
    },
    submit: () => call('POST', '/broker/topics', {
      body: JSON.stringify({ name: name.value, partitions: Number(partitions.value), ...(mode.value === 'compact' ? { compact: true } : { mode: mode.value }), ...retention.policy() }),
    }),
  });
  if (!made) return;
  say(made.status === 201 ? `Topic ${name.value} is created.` : `Topic ${name.value} already exists with these settings.`);
  refresh();
}
