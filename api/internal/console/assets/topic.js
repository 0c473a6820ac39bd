// One topic: its size, its settings, its partitions and who reads it.

import { h, text, field, Table } from './dom.js';
import { address, call, get, post } from './api.js';
import { Notice, poll } from './poll.js';
import { actor, sameAs } from './actions.js';
import { confirm, form } from './dialog.js';
import { button, crumb, head, linkButton, panel, Tile, tileRow } from './parts.js';
import { useTopic } from './names.js';
import { groupTable, worstGroups } from './lag.js';
import { changeRetention, deleteOld, queuesOf, retentionOf, topicFacts } from './retention.js';
import { changeLocal, changeTiering, localOf, Tiering, tieringOf } from './tiering.js';
import { bytes, count, duration, plural, sum, uncompressed } from './format.js';

export async function showTopic(context, name) {
  const { main, signal } = context;
  const notice = new Notice({ ofOneThing: true }), closed = h('p', { class: 'notice info', hidden: true });
  const tiles = { messages: new Tile('Messages'), size: new Tile('Size'), groups: new Tile('Groups') };
  const partitions = partitionTable(name), groups = groupTable('Groups that read it', 'No group reads this topic.');
  const told = { partitions: h('p'), retention: h('p'), compaction: h('p'), tiering: h('p'), local: h('p') };
  const change = actor(context, notice, describe, refresh), tiering = new Tiering(change);
  const setting = (title, words, action) => h('div', { class: 'setting' }, h('div', {}, h('h3', {}, title), words), action);
  const local = setting('On disk', told.local, button('Change what stays on disk', change(changeLocal)));
  const rows = linkButton('Current rows', address`#/sql/${name}?rows=current`);
  local.hidden = rows.hidden = true;
  main.append(crumb('Topics', '#/topics'),
    head(name, rows, linkButton('Messages', address`#/messages/${name}`), linkButton('SQL', address`#/sql/${name}`),
      linkButton('Query', address`#/queries/${name}`), linkButton('Produce', address`#/produce/${name}`)),
    notice.node, closed, tileRow(tiles),
    panel('Settings', h('div', {},
      setting('Partitions', told.partitions, button('Add partitions', change(grow))),
      setting('Retention', told.retention, button('Change retention', change(changeRetention))),
      setting('Compaction', told.compaction, button('Change compaction', change(compact))),
      setting('Tiering', told.tiering, button('Change tiering', change(changeTiering))), local,
      setting('Old messages', h('p', {}, 'Delete everything before a time or an offset.'), button('Delete old messages', change(deleteOld), 'danger')),
      setting('The whole topic', h('p', {}, 'Delete it, with its messages and committed offsets.'), button('Delete', change(remove), 'danger')))),
    tiering.node, panel('Groups that read it', groups.node), panel('Partitions', partitions.node));

  async function describe() {
    const topic = await get(address`/broker/topics/${name}`, { signal });
    const list = topic.partition_list;
    useTopic(name);
    closed.hidden = !topic.closed;
    rows.hidden = !topic.compact;
    text(closed, topic.closed ? `This topic is closed, because it ${topic.closed}.` : '');
    tiles.messages.set(count(sum(list, (p) => p.messages)), `in ${plural(list.length, 'partition')}`);
    const size = sum(list, (p) => p.bytes), evicted = sum(list, (p) => p.evicted_bytes ?? 0);
    const kept = topic.mode === 'rocket' ? 'in memory only (rocket)' : 'durable (sealed)';
    tiles.size.set(bytes(size), `before compression · ${evicted ? `${bytes(Math.max(0, size - evicted))} of it local` : kept}`);
    text(told.partitions, `Up to ${plural(list.length, 'member')} of a group can share the work.`);
    text(told.retention, retentionOf(topic));
    text(told.compaction, topic.compact ? `The newest message of each key is kept, and a tombstone for ${duration(topic.compaction.tombstone_ms)}. Counts and sizes include what was removed.` : 'Off: a message does not replace others.');
    text(told.tiering, tieringOf(topic));
    partitions.update(list);
    return topic;
  }

  async function refresh() {
    const [topic, readers] = await Promise.all([describe(), worstGroups({ topic: name, limit: 100 }, signal)]);
    tiles.groups.set(count(readers.total), readers.total ? `the slowest is ${count(readers.groups[0].lag)} behind` : '');
    groups.update(readers.groups);
    const status = await tiering.update(topic, signal);
    local.hidden = !topic.tiered;
    if (topic.tiered) text(told.local, localOf(status));
  }
  poll(signal, notice, refresh);
}

function partitionTable(topic) {
  return new Table(`Partitions of ${topic}`, [
    { name: 'Partition', node: (p) => h('a', { href: address`#/messages/${topic}/${p.partition}` }, `Partition ${p.partition}`) },
    { name: 'Begin', num: true, text: (p) => count(p.earliest_offset) },
    { name: 'End', num: true, text: (p) => count(p.next_offset) },
    { name: 'Messages', num: true, text: (p) => count(p.messages) },
    { name: 'Uncompressed size', num: true, text: (p) => bytes(p.bytes) },
  ], (p) => p.partition);
}

async function grow({ now: { topic, partitions: now }, unchanged }) {
  const wanted = h('input', { type: 'number', min: now + 1, max: 1024, value: Math.min(2 * now, 1024), required: true });
  const grown = await form({
    title: `Add partitions to ${topic}`, action: 'Add', content: field('Partitions in all', wanted, `It has ${count(now)}.`),
    cost() {
      if (!(wanted.value > now)) throw new Error(`Enter more than the current ${count(now)}.`);
      return {
        says: [`This adds ${plural(wanted.value - now, 'empty partition')} and cannot be undone. Stored messages stay where they are.`,
          'A key may go to another partition from now on, so its new messages can be read before its old ones. Groups with members will rebalance.'],
        plan: { partitions: Number(wanted.value) },
      };
    },
    check: unchanged(topicFacts),
    submit: (plan) => post(address`/broker/topics/${topic}/partitions`, plan),
  });
  return grown && `${topic} has ${grown.partitions} partitions now.`;
}

async function compact({ now: { topic, compact: on }, unchanged }) {
  const check = unchanged(topicFacts);
  const submit = () => post(address`/broker/topics/${topic}/compaction`, { compact: !on });
  const done = await (on
    ? form({ title: `Stop compacting ${topic}`, action: 'Stop', content: [], check, submit, cost: () => ({ says: ['What was removed does not come back. Retention applies again, and may delete the only message of a key.'] }) })
    : confirm({ title: 'Compact this topic?', name: topic, action: 'Compact the topic', check, submit, text: 'All but the newest message of each key will be permanently deleted. New messages need a key, and the topic can never have queues, or feed a pipeline with windows or aggregates.' }));
  return done && `${topic} is ${on ? 'no longer' : 'now'} compacted.`;
}

async function remove({ now: { topic, tiered, partition_list: list }, unchanged, signal }) {
  const readers = () => Promise.all([worstGroups({ topic, limit: 5 }, signal), queuesOf(topic, signal)]);
  const shown = await readers(), [{ total, groups }, queues] = shown;
  const sameReaders = sameAs(shown, readers, ([g, q]) => ({ 'The number of its groups': g.total, 'The list of its queues': q.map((one) => one.group).join(', ') || undefined }));
  const names = groups.map((g) => g.group).join(', ') + (total > groups.length ? ', …' : '');
  const gone = await confirm({
    title: 'Delete this topic?', name: topic, action: 'Delete the topic',
    text: `${plural(sum(list, (p) => p.messages), 'message')} (${uncompressed(sum(list, (p) => p.bytes))}) will be permanently deleted, with any that arrive before you confirm${
      total ? `, and so will the offsets of ${plural(total, 'group')} in it: ${names}` : ''}. A pipeline that uses the topic will fail.`
      + (queues.length ? ` Its queues are deleted too: ${queues.map((q) => q.group).join(', ')}.` : '')
      + (tiered === undefined ? '' : ' Its uploaded files are deleted later, after the server’s --tier-keep-deleted.'),
    check: () => unchanged(topicFacts)().then(sameReaders),
    submit: () => call('DELETE', address`/broker/topics/${topic}`),
  });
  if (!gone) return undefined;
  useTopic('');
  location.hash = '#/topics';
  return `Topic ${topic} is deleted.`;
}
