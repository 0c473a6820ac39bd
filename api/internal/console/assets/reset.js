// Resetting a group's offsets, with a preview of what it would read again or skip.

import { h, field, select, Table } from './dom.js';
import { address, call, get, post } from './api.js';
import { sameAs } from './actions.js';
import { form } from './dialog.js';
import { reveal, timeInput } from './parts.js';
import { count, localTime, plural, sum } from './format.js';

// position is the offset that a group reads next in a partition, whether or not it has committed there.
export const position = (p) => p.next_offset - p.lag;

// membersBlock warns that the server will refuse a change.
export function membersBlock({ members }) {
  return members.length ? `The group has ${plural(members.length, 'member')}. Stop its consumers first: offsets cannot be changed while it has members.` : '';
}

export const patternsOf = (group) => group.patterns ?? [...new Set(group.members.map((m) => m.pattern).filter(Boolean))];

export const offsetFacts = (partitions) => Object.fromEntries(partitions.filter((p) => p.committed_offset !== null)
  .map((p) => [`The offset in ${p.topic}/${p.partition}`, count(p.committed_offset)]));

export async function reset({ now: group }) {
  const path = address`/broker/groups/${group.group}`;
  const topic = select({}, [...new Set([...patternsOf(group), ...group.partitions.map((p) => p.topic)])]);
  const partition = h('input', { type: 'number', min: 0, max: 1023, placeholder: 'all' });
  const to = select({}, [['earliest', 'the earliest message'], ['latest', 'the end'], ['time', 'a time'], ['offset', 'an offset']]);
  const time = timeInput(), offset = h('input', { type: 'number', min: 0, value: 0, required: true });
  time.value = localTime(Date.now() - 36e5);
  const read = (signal) => get(path, { query: { whole_topics: 1 }, signal });
  return await form({
    title: 'Reset offsets', action: 'Reset', danger: true,
    content: [h('div', { class: 'row' }, field('Topic', topic), field('Partition', partition)), field('Reset to', to), field('Time', time), field('Offset', offset)],
    async cost(signal) {
      const isPattern = topic.value.includes('*');
      reveal(partition, !isPattern);
      reveal(time, to.value === 'time');
      reveal(offset, to.value === 'offset');
      if (to.value === 'time' && !time.value) throw new Error('Choose a time.');
      const place = { time: { ts_ms: Math.max(0, new Date(time.value).getTime()) }, offset: { offset: Number(offset.value) } }[to.value] ?? to.value;
      const request = isPattern ? { pattern: topic.value, to: place } : { topic: topic.value, partition: partition.value ? Number(partition.value) : undefined, to: place };
      const [now, then] = await Promise.all([read(signal), post(`${path}/reset`, { ...request, dry_run: true }, { safe: true, signal })]);
      const moved = new Set(then.partitions.map((p) => placeOf(p, then)));
      const check = sameAs(now, read, (g) => offsetFacts(g.partitions.filter((p) => moved.has(placeOf(p)))));
      const moving = place === 'latest' && 'It also skips what arrives before you confirm.';
      return { says: [membersBlock(now), ...preview(now, then), moving], plan: { request, check } };
    },
    check: (plan) => plan.check(),
    submit: (plan) => post(`${path}/reset`, plan.request),
  }) && `The offsets of ${group.group} are reset.`;
}

// removeTopic deletes a group's offsets in one topic, which works while its members read others.
export async function removeTopic({ now: group, unchanged }) {
  const topic = select({}, [...new Set(group.partitions.map((p) => p.topic))]);
  return await form({
    title: 'Remove a topic from the group', action: 'Delete its offsets', danger: true,
    content: [field('Topic', topic)],
    async cost() {
      const partitions = group.partitions.filter((p) => p.topic === topic.value);
      const read = sum(partitions, (p) => position(p) - p.earliest_offset);
      const says = partitions.some((p) => p.member) ? 'A member reads this topic. Stop that first.'
        : `The group's offsets in this topic will be forgotten. If it reads the topic again, it repeats ${plural(read, 'message')}.`;
      return { says: [says], plan: { topic: topic.value } };
    },
    check: (plan) => unchanged((g) => offsetFacts(g.partitions.filter((p) => p.topic === plan.topic)))(),
    submit: (query) => call('DELETE', address`/broker/groups/${group.group}`, { query }),
  }) && 'Its offsets in that topic are deleted.';
}

// The response to the reset of one topic names it only once.
const placeOf = (p, response) => `${p.topic ?? response.topic}/${p.partition}`;

function preview(now, then) {
  const place = (p) => placeOf(p, then);
  const before = new Map(now.partitions.map((p) => [place(p), p]));
  // The two offsets are counted alike. Lags are not: messages may have come between the two answers.
  const rows = then.partitions.filter((p) => before.has(place(p))).map((p) => {
    const was = before.get(place(p));
    const both = was.committed_offset !== null && p.committed_offset !== null && was.committed_offset >= was.earliest_offset;
    return { ...p, was: was.committed_offset, back: both ? was.committed_offset - p.committed_offset : p.lag - was.lag };
  });
  const again = sum(rows, (p) => Math.max(0, p.back)), skipped = sum(rows, (p) => Math.max(0, -p.back));
  const offset = (n) => (n === null ? 'nothing' : count(n));
  const table = new Table('Offsets before and after', [
    { name: 'Partition', text: place },
    { name: 'Now', num: true, text: (p) => offset(p.was) },
    { name: 'After', num: true, text: (p) => offset(p.committed_offset) },
    { name: 'Lag after', num: true, text: (p) => count(p.lag) },
  ], place);
  table.most = 8;
  table.update(rows);
  const effects = [again && `read ${plural(again, 'message')} again`, skipped && `skip ${plural(skipped, 'message')}`].filter(Boolean);
  const partial = then.pattern && now.truncated && 'This counts only the first partitions, but all that match are reset.';
  return [effects.length ? `The group will ${effects.join(' and ')}.` : 'The group stays where it is.', partial, table.node];
}
