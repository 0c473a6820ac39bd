// Runners: the links, pushes and schedules that the leader runs by itself.

import { h, text, Table } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, poll } from './poll.js';
import { actor } from './actions.js';
import { confirm, form } from './dialog.js';
import { button, crumb, Facts, head, link, panel, stateBadge } from './parts.js';
import { count, moment } from './format.js';
import { Edges } from './edges.js';
import { showLink } from './links.js';

const states = { running: 'good', paused: 'warn', failing: 'bad' };
const rowsMax = 200;

// A push is named topic/group, which is also the address of its queue group's page.
const pageOf = (r) => ({ push: '#/queues/', link: '#/runners/link/' }[r.kind] ?? '#/runners/') + r.name;

export async function show(context) {
  if (context.args[2]) return showLink(context, context.args[2]);
  return context.args[1] ? showSchedule(context, context.args[1]) : showList(context);
}

function showList({ main, signal, say }) {
  const notice = new Notice(), more = h('p'), edges = new Edges(say);
  const table = new Table('Runners', [
    { name: 'Runner', node: (r) => h('a', { href: pageOf(r) }, r.name) },
    { name: 'Kind', text: (r) => r.kind },
    { name: 'State', node: () => stateBadge(states) },
    { name: 'Topic', node: (r) => link('messages', r.topic) },
    { name: 'Successes', num: true, text: (r) => count(r.successes) },
    { name: 'Failures', num: true, text: (r) => count(r.failures) },
    { name: 'Last success', text: (r) => (r.last_success_ms ? moment(r.last_success_ms) : 'none') },
    { name: 'Reason', text: (r) => r.reason ?? '' },
  ], (r) => `${r.kind} ${r.name} ${r.topic}`, 'There is no link, push or schedule yet.');
  table.node.classList.add('broad');
  main.append(head('Runners'), notice.node, h('p', {}, 'Links, pushes and schedules. Their figures begin anew after a restart or with a new leader.'), table.node, more, edges.node);
  poll(signal, notice, async () => {
    const { runners } = await get('/broker/runners', { signal });
    table.update(runners.sort((a, b) => (b.state === 'failing') - (a.state === 'failing')).slice(0, rowsMax));
    text(more, runners.length > rowsMax ? `These are ${rowsMax} of ${count(runners.length)}, the failing ones first. "ayder runner list" shows all.` : '');
    await edges.update(signal);
  });
}

function showSchedule(context, name) {
  const { main, signal } = context;
  const notice = new Notice({ ofOneThing: true }), facts = new Facts(), value = h('pre');
  const act = actor(context, notice, refresh), pause = button('Pause', act(pauseOrResume));
  main.append(crumb('Runners', '#/runners'), head(name, button('Run now', act(run)), pause, button('Delete', act(remove), 'danger')), notice.node,
    panel('Schedule', facts.node), panel('Value', value));
  poll(signal, notice, refresh);

  async function refresh() {
    const s = await get(pathOf({ name }), { signal });
    facts.update({
      State: s.reason && !s.paused ? `${s.state}: ${s.reason}` : s.state, Expression: s.cron, Zone: s.zone, Topic: s.topic,
      'Last tick': s.last_tick ?? 'none', 'Next tick': s.next_tick ?? 'none',
      'Skips while busy': s.skip_if_busy ?? 'no', 'Skipped ticks': count(s.skipped ?? 0), Warning: s.warning ?? 'none',
    });
    text(pause, s.paused ? 'Resume' : 'Pause');
    text(value, s.value);
    return s;
  }
}

const pathOf = ({ name }) => address`/broker/schedules/${name}`;

const factsOf = (s) => ({
  'The expression': s.cron, 'The zone': s.zone, 'The topic': s.topic, 'The partition': s.partition, 'The key': s.key,
  'The list of headers': JSON.stringify(s.headers), 'The value': s.value, 'The group that it waits for': s.skip_if_busy,
});

async function run({ now, unchanged }) {
  return await form({
    title: 'Run this schedule now?', action: 'Produce its message', content: [], cost: () => ({ says: ['Its ticks stay as they are.'] }),
    check: unchanged(factsOf),
    submit: () => call('POST', `${pathOf(now)}/run`),
  }) && 'The message is produced.';
}

async function pauseOrResume({ now, unchanged }) {
  const { cron, zone, topic, partition, key, headers, value, skip_if_busy, paused } = now, verb = paused ? 'Resume' : 'Pause';
  return await form({
    title: `${verb} this schedule?`, action: `${verb} the schedule`, content: [h('p', {}, 'The ticks during a pause are not made up for.')],
    check: unchanged(factsOf),
    submit: () => call('PUT', pathOf(now), { body: JSON.stringify({ cron, zone, topic, partition, key, headers, value, skip_if_busy, paused: !paused }) }),
  }) && `Schedule ${now.name} is ${paused ? 'resumed' : 'paused'}.`;
}

async function remove({ now, unchanged }) {
  const gone = await confirm({
    title: 'Delete this schedule?', name: now.name, action: 'Delete the schedule', text: 'The messages that it has produced stay in their topic.',
    check: unchanged(factsOf),
    submit: () => call('DELETE', pathOf(now)),
  });
  if (gone) location.hash = '#/runners';
  return gone && `Schedule ${now.name} is deleted.`;
}
