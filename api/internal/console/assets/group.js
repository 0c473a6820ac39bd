// One group: its lag, its offsets and its members' partitions.

import { h, text, Table, updating } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, poll } from './poll.js';
import { actor } from './actions.js';
import { confirm } from './dialog.js';
import { button, crumb, head, link, panel, Tile, tileRow } from './parts.js';
import { TimeChart } from './chart.js';
import { noteLag } from './lag.js';
import { search } from './search.js';
import { membersBlock, offsetFacts, patternsOf, position, removeTopic, reset } from './reset.js';
import { count, duration, isTime, plural, rate, sum } from './format.js';

const paceMs = 30000; // over which the pace of reading is measured

export async function showGroup(context, name) {
  const { main, signal } = context;
  const notice = new Notice({ ofOneThing: true }), patterns = h('p', { hidden: true });
  const tiles = { lag: new Tile('Lag'), lost: new Tile('Lost'), age: new Tile('Next message'), pace: new Tile('Reading'), members: new Tile('Members') };
  const chart = new TimeChart(signal, 190);
  const partitions = partitionTable(), members = memberTable();
  let reads = [];
  const act = actor(context, notice, describe, () => {
    reads = [];
    return refresh();
  });
  const resetButton = button('Reset offsets', act(reset)), removeButton = button('Remove a topic', act(removeTopic));
  const deleteButton = button('Delete', act(remove), 'danger');
  resetButton.disabled = removeButton.disabled = deleteButton.disabled = true;
  main.append(crumb('Groups', '#/groups'), head(name, resetButton, removeButton, deleteButton), patterns, notice.node, tileRow(tiles),
    panel('Lag since this tab was opened', chart.node), panel('Partitions, the worst first', partitions.node), panel('Members', members.node));

  async function describe() {
    const group = await get(address`/broker/groups/${name}`, { query: { whole_topics: 1 }, signal });
    const globs = patternsOf(group);
    patterns.hidden = !globs.length;
    text(patterns, `Reads the topics that match ${globs.join(' or ')}`);
    resetButton.disabled = removeButton.disabled = !group.partitions.length;
    deleteButton.disabled = false;
    const worstFirst = byLag(group), worst = worstFirst[0];
    const course = noteLag(group);
    reads = [...reads.filter(([at]) => at > Date.now() - paceMs), [Date.now(), sum(group.partitions, position)]];
    tiles.lag.set(count(group.lag), `${group.lag === 1 ? 'message' : 'messages'} behind${group.truncated ? ', in its first partitions' : ''}`);
    tiles.lost.set(count(group.lost), group.at_risk ? `${plural(group.at_risk, 'unread message')} will soon be deleted` : 'deleted before it read them');
    tiles.members.set(count(group.members.length), group.state === 'empty' ? 'nobody has joined' : group.state);
    tiles.pace.set(...pace(reads, group.lag));
    chart.draw([{ name: 'Lag', points: course }], `Lag went from ${count(course[0][1])} to ${count(group.lag)} messages.`);
    partitions.update(worstFirst.map((p) => ({ ...p, most: worst.lag || 1 })));
    members.update(group.members);
    return group;
  }

  async function refresh() {
    const [worst] = byLag(await describe());
    tiles.age.set(...await nextMessage(worst, signal));
  }
  poll(signal, notice, refresh);
}

const byLag = (group) => group.partitions.toSorted((a, b) => b.lag - a.lag);

// pace is how fast a group commits, from pairs of a time and the sum of its positions.
function pace(reads, lag) {
  const [[from, before], [to, now]] = [reads[0], reads.at(-1)];
  if (to - from < 1000) return ['–', 'measuring'];
  if (now > before) return [rate((now - before) / (to - from) * 1000), 'by its commits'];
  return [lag ? 'stalled' : 'idle', `no progress in the last ${duration(Math.round((to - from) / 1000) * 1000)}`];
}

// nextMessage says how old the message is at which a group stands in a partition.
async function nextMessage(p, signal) {
  if (!p?.lag) return ['none', 'it has read everything'];
  const request = { topic: p.topic, partition: p.partition, order: 'oldest', from_offsets: { [p.partition]: position(p) }, limit: 1, value_bytes: 1 };
  const where = `in ${p.topic}/${p.partition}`;
  const m = await search(request, { signal }).then((found) => found.messages[0], () => null); // a follower may not have it
  return m && isTime(m.ts_ms) ? [`${duration(Math.max(0, Date.now() - m.ts_ms), 2)} old`, where] : ['unknown age', where];
}

function partitionTable() {
  return new Table('Lag per partition', [
    { name: 'Topic', node: (p) => link('messages', p.topic) },
    { name: 'Partition', num: true, text: (p) => String(p.partition) },
    { name: 'Committed', num: true, node: committed },
    { name: 'End', num: true, text: (p) => count(p.next_offset) },
    { name: 'Lag', num: true, node: lag },
    { name: 'Member', text: (p) => p.member ?? 'nobody' },
    { name: 'Lost', num: true, text: (p) => count(p.lost) },
  ], (p) => `${p.topic} ${p.partition}`, 'Nothing is committed, and no partition has a reader.');
}

// committed leads to the message that the group reads next: that is the one to look at when it is stuck.
function committed() {
  const node = h('a', { title: 'Show the messages from here on' });
  return updating(node, (p) => {
    text(node, p.committed_offset === null ? 'nothing' : count(p.committed_offset));
    node.href = address`#/messages/${p.topic}/${p.partition}?start=offset&offset=${position(p)}`;
  });
}

// lag is the number with a bar against the largest one.
function lag() {
  const value = h('span'), bar = h('progress', { 'aria-hidden': 'true', max: 1 });
  return updating(h('span', { class: 'lag' }, bar, value), (p) => {
    text(value, count(p.lag));
    bar.value = p.lag / p.most;
  });
}

// memberTable knows a row by all of its member, because tenants may use the same id.
function memberTable() {
  return new Table('Members', [
    { name: 'Member', text: (m) => m.member },
    { name: 'Reads', text: (m) => m.pattern ?? m.topics.join(', ') },
    { name: 'Holds', text: (m) => places(m.assigned) },
    { name: 'Gives up', text: (m) => places(m.revoked) },
    { name: 'Session', text: (m) => duration(m.session_ms) },
  ], (m) => JSON.stringify(m), 'No members. Consumers may still commit offsets for this group without joining it.');
}

const placesShown = 100; // A member with a pattern may have thousands.

function places(list) {
  const shown = list.slice(0, placesShown).map((p) => `${p.topic}/${p.partition}`).join(', ') || 'nothing';
  return list.length > placesShown ? `${shown} and ${count(list.length - placesShown)} more` : shown;
}

async function remove({ now: group, unchanged }) {
  const committed = group.partitions.filter((p) => p.committed_offset !== null);
  const read = sum(committed, (p) => position(p) - p.earliest_offset);
  const gone = await confirm({
    title: 'Delete this group?', name: group.group, action: 'Delete the group',
    text: `Its offsets in ${plural(committed.length, 'partition')} will be forgotten. A consumer that comes back under this name starts at the oldest message, `
      + `and reads ${plural(read, 'message')} again. ${membersBlock(group)}`,
    check: unchanged((g) => offsetFacts(g.partitions)),
    submit: () => call('DELETE', address`/broker/groups/${group.group}`),
  });
  if (gone) location.hash = '#/groups';
  return gone && `Group ${group.group} is deleted.`;
}
