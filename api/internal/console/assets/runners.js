// Runners: the links, pushes and schedules that the leader runs by itself.

import { h, text, Table } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, poll } from './poll.js';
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

function showSchedule({ main, signal, say }, name) {
  const path = address`/broker/schedules/${name}`;
  const notice = new Notice(), facts = new Facts(), value = h('pre');
  const pause = button('Pause', () => setPaused(path, pause.textContent === 'Pause'));
  main.append(crumb('Runners', '#/runners'), head(name, button('Run now', () => run(path, say)), pause, button('Delete', () => remove(path, name, say), 'danger')), notice.node,
    panel('Schedule', facts.node), panel('Value', value));
  poll(signal, notice, async () => {
    const s = await get(path, { signal });
    facts.update({
      State: s.reason && !s.paused ? `${s.state}: ${s.reason}` : s.state, Expression: s.cron, Zone: s.zone, Topic: s.topic,
      'Last tick': s.last_tick ?? 'none', 'Next tick': s.next_tick ?? 'none',
      'Skips while busy': s.skip_if_busy ?? 'no', 'Skipped ticks': count(s.skipped ?? 0), Warning: s.warning ?? 'none',
    });
    text(pause, s.paused ? 'Resume' : 'Pause');
    text(value, s.value);
  });
}

async function run(path, say) {
  const done = await form({
    title: 'Run this schedule now?', action: 'Produce its message', content: [], cost: () => ({ says: ['Its ticks stay as they are.'] }),
    submit: () => call('POST', `${path}/run`),
  });
  if (done) say('The message is produced.');
}

function setPaused(path, paused) {
  const verb = paused ? 'Pause' : 'Resume';
  return form({
    title: `${verb} this schedule?`, action: `${verb} the schedule`, content: [h('p', {}, 'The ticks during a pause are not made up for.')],
    async submit() {
      const { cron, zone, topic, partition, key, headers, value, skip_if_busy } = await get(path);
      return call('PUT', path, { body: JSON.stringify({ cron, zone, topic, partition, key, headers, value, skip_if_busy, paused }) });
    },
  });
}

async function remove(path, name, say) {
  const gone = await confirm({
    title: 'Delete this schedule?', name, action: 'Delete the schedule',
    text: 'The messages that it has produced stay in their topic.', submit: () => call('DELETE', path),
  });
  if (!gone) return;
  location.hash = '#/runners';
  say(`Schedule ${name} is deleted.`);
}
