// Retention settings, and deleting old messages now. Both first show what would be deleted and which groups have not
// read it.

import { h, field, select } from './dom.js';
import { address, get, post } from './api.js';
import { form } from './dialog.js';
import { limitInput, reveal, timeInput } from './parts.js';
import { worstGroups } from './lag.js';
import { bytes, count, duration, exactLimits, localTime, plural, sum, uncompressed } from './format.js';

const units = [[864e5, 'days'], [36e5, 'hours'], [6e4, 'minutes']];
const groupsChecked = 5, queuesChecked = 20;

export const finishedGo = 'Messages are deleted once all its queues have finished them, even if other readers have not.';

// kept is a policy in words.
export function kept({ ttl_ms, max_bytes }) {
  return `${ttl_ms ? `Kept for ${duration(ttl_ms)}` : 'No time limit'}${max_bytes ? `, at most ${bytes(max_bytes)} per partition before compression` : ''}.`;
}

// retentionOf is what holds for a topic: a partition's own policy, or that for all topics, may come into it.
export const retentionOf = (topic) => limitsOf(topic) + (topic.retain ? ` ${finishedGo}` : '');

function limitsOf(topic) {
  const all = new Set(topic.partition_list.map((p) => kept(p.retention)));
  if (all.size > 1) return `${kept(topic)} Some partitions have a policy of their own.`;
  return all.has(kept(topic)) ? kept(topic) : `${[...all][0]} This comes from the policy ${topic.pattern_retention ? 'of a pattern, from that ' : ''}for all topics, or from the partitions’ own.`;
}

// topicFacts are the settings that a topic's dialogs rely on.
export function topicFacts(topic) {
  return {
    id: topic.id, 'The number of partitions': topic.partitions, Compaction: topic.compact ? 'on' : 'off', Tiering: topic.tiered ? 'on' : 'off',
    'Its own retention': exactLimits(topic.ttl_ms, topic.max_bytes) + (topic.retain ? `, only ${topic.retain} jobs` : ''),
    'The retention in force': [...new Set(topic.partition_list.map((p) => exactLimits(p.retention.ttl_ms, p.retention.max_bytes)))].join('; '),
  };
}

// inForce takes each limit from the first policy that sets it, as the server does.
function inForce(...policies) {
  const first = (name) => policies.find((policy) => policy?.[name])?.[name] ?? 0;
  return { ttl_ms: first('ttl_ms'), max_bytes: first('max_bytes') };
}

// retentionFields are {nodes, limits, policy()}. limits are the nodes for age and size.
export function retentionFields({ ttl_ms = 0, max_bytes = 0, retain = 'all' }) {
  const [size] = units.find(([ms]) => ttl_ms % ms === 0) ?? units.at(-1);
  const time = limitInput(ttl_ms, size, 'not set'), room = limitInput(max_bytes, 2 ** 20, 'not set'), unit = select({}, units);
  const finished = select({}, [['all', 'keep them'], ['unfinished', 'delete them']]);
  unit.value = size;
  finished.value = retain;
  const limits = [h('div', { class: 'row' }, field('Keep for', time.control), field('Unit', unit)), field('Size limit per partition (MiB)', room.control, 'It counts messages before compression.')];
  return {
    limits,
    nodes: [...limits, field('Jobs that all queues have finished', finished)],
    policy: () => ({ ttl_ms: time.value(Number(unit.value)), max_bytes: room.value(), ...(finished.value !== retain && { retain: finished.value }) }),
  };
}

// partitionsAt are a topic's partitions, each with the offset at a time if one is given.
async function partitionsAt(topic, ms, signal) {
  const query = { from_ts_ms: ms === null ? null : Math.max(0, ms) };
  return (await get(address`/broker/topics/${topic}`, { query, signal })).partition_list;
}

// queuesOf are a topic's first queues. The list is sorted by topic/group, so they follow each other.
export async function queuesOf(topic, signal) {
  return (await get('/broker/queues', { query: { after: `${topic}/`, limit: queuesChecked }, signal })).queues.filter((q) => q.topic === topic);
}

// slowestReaders are the groups that a deletion hurts first, each with its partitions in the topic, and its queues.
async function slowestReaders(topic, signal) {
  const [{ groups, truncated }, queues] = await Promise.all([worstGroups({ topic, limit: groupsChecked }, signal), queuesOf(topic, signal)]);
  const described = await Promise.all(groups.filter((g) => g.lag).map((g) => get(address`/broker/groups/${g.group}`, { query: { whole_topics: 1 }, signal })));
  return { queues, more: truncated && described.length === groupsChecked, groups: described.map((g) => ({ ...g, partitions: g.partitions.filter((p) => p.topic === topic) })) };
}

// losses says what goes if each partition is cut at its member before.
function losses(partitions, readers, about) {
  const gone = (p) => p.before - p.earliest_offset;
  const messages = sum(partitions, gone);
  if (!messages) return ['No stored message is deleted now.'];
  const cuts = new Map(partitions.map((p) => [p.partition, p.before]));
  const unread = readers.groups.map((g) => [g.group, sum(g.partitions, (p) => Math.max(0, (cuts.get(p.partition) ?? 0) - (p.next_offset - p.lag)))]).filter(([, n]) => n);
  const unfinished = readers.queues.map((q) => [q.group, q.waiting + q.in_flight + q.delayed]).filter(([, n]) => n);
  const size = sum(partitions, (p) => (p.messages ? gone(p) * p.bytes / p.messages : 0));
  return [
    `${about ? 'About ' : ''}${count(messages)} of ${plural(sum(partitions, (p) => p.messages), 'message')} (about ${uncompressed(size)}) will be permanently deleted.`,
    ...unread.map(([group, n]) => `The group ${group} has not read ${count(n)} of them.`),
    readers.more && `Only the ${groupsChecked} groups that are furthest behind were checked.`,
    ...unfinished.map(([queue, n]) => `The queue ${queue} has not finished ${plural(n, 'message')}. It loses any of them that are deleted.`),
  ];
}

// cutByPolicy estimates where a policy would cut each partition. One with a time limit of its own is cut there already.
async function cutByPolicy({ topic }, policy, signal) {
  const partitions = await partitionsAt(topic, policy.ttl_ms ? Date.now() - policy.ttl_ms : null, signal);
  return partitions.map((p) => {
    const { max_bytes: room } = inForce(p.own_retention, policy);
    const fitting = room && p.bytes > room ? Math.floor(p.messages * room / p.bytes) : p.messages;
    return { ...p, before: Math.max(p.own_retention?.ttl_ms ? 0 : p.offset_at_time ?? 0, p.next_offset - fitting) };
  });
}

export async function changeRetention({ now: topic, unchanged, signal: view }) {
  const fields = retentionFields(topic), readers = await slowestReaders(topic.topic, view);
  const set = await form({
    title: `Change retention of ${topic.topic}`, action: 'Save', content: fields.nodes,
    async cost(signal) {
      const plan = fields.policy(), policy = inForce(plan, topic.pattern_retention, topic.default_retention);
      const partitions = await cutByPolicy(topic, policy, signal);
      const inherited = kept(policy) === kept(plan) ? '' : ` Where this topic sets no limit, the policy ${topic.pattern_retention ? 'of a pattern, or else that ' : ''}for all topics applies.`;
      const own = partitions.filter((p) => p.own_retention).length;
      return {
        says: [kept(policy) + inherited, own > 0 && `${plural(own, 'partition has limits of its own', 'partitions have limits of their own')}, which take precedence.`,
          (plan.retain ?? topic.retain) === 'unfinished' && `${finishedGo} Apart from those:`,
          ...losses(partitions, readers, true),
          policy.ttl_ms > 0 && 'The estimate uses the messages’ timestamps; retention uses the time they were stored, or are due.'],
        plan,
      };
    },
    check: unchanged(topicFacts),
    submit: (plan) => post('/broker/retention', { topic: topic.topic, ...plan }),
  });
  return set && `Retention of ${topic.topic} is changed.`;
}

export async function deleteOld({ now: { topic, partitions: n }, unchanged, signal: view }) {
  const readers = await slowestReaders(topic, view);
  const by = select({}, [['time', 'a time'], ['offset', 'an offset'], ['end', 'the end: all messages']]);
  const time = timeInput(), offset = h('input', { type: 'number', min: 0, value: 0, required: true });
  const partition = h('input', { type: 'number', min: 0, max: n - 1, placeholder: 'all' });
  time.value = localTime(Date.now() - 864e5);
  const deleted = await form({
    title: `Delete old messages of ${topic}`, action: 'Delete the messages', danger: true,
    content: [field('Delete before', by), field('Time', time), field('Offset', offset, 'The first one that is kept.'), field('Partition', partition)],
    async cost(signal) {
      reveal(time, by.value === 'time');
      reveal(offset, by.value === 'offset');
      if (by.value === 'time' && !time.value) throw new Error('Choose a time.');
      const all = await partitionsAt(topic, by.value === 'time' ? new Date(time.value).getTime() : null, signal);
      const partitions = all.filter((p) => partition.value === '' || p.partition === Number(partition.value));
      for (const p of partitions) {
        const wanted = { time: p.offset_at_time ?? 0, offset: Number(offset.value), end: p.next_offset }[by.value];
        p.before = Math.min(Math.max(wanted, p.earliest_offset), p.next_offset);
      }
      return { says: losses(partitions, readers, false), plan: partitions.filter((p) => p.before > p.earliest_offset) };
    },
    check: unchanged(({ id }) => ({ id })),
    async submit(partitions) { // exactly what was shown, whatever has come since
      const answers = [];
      for (const p of partitions) answers.push(await post('/broker/delete-before', { topic, partition: p.partition, before_offset: p.before }));
      return answers;
    },
  });
  return deleted && `Deleted ${plural(sum(deleted, (d) => d.deleted_count), 'message')} (${uncompressed(sum(deleted, (d) => d.freed_bytes))}).`;
}
