// Work queues: waiting messages, messages in flight and dead letters.

import { h, field, select, Table } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, poll } from './poll.js';
import { actor } from './actions.js';
import { confirm, form } from './dialog.js';
import { jobList } from './jobs.js';
import { button, crumb, Facts, head, linkButton, panel, Tile, tileRow } from './parts.js';
import { count, duration, plural } from './format.js';

const oldest = (q) => (!q.waiting ? '–' : 'oldest_ms' in q ? duration(q.oldest_ms) : 'unknown');
const state = ({ settings, limited }) => (settings.paused ? 'paused' : limited ? `limited by ${limited}` : 'active');

// Why a group is at a limit that nobody has chosen. The tile of jobs in flight shows the other limits.
const causes = {
  job_memory: 'The memory for unfinished jobs is used up.',
  memory_full: 'The memory of a server is full.',
  max_delayed: 'Too many jobs wait for a retry, their time or their key.',
};

const dispatches = { batched: 'In batches', priority: 'By priority: the lowest partition first', fair: 'Fairly: each partition in turn' };
const dispatchOf = (settings) => settings.dispatch ?? 'batched'; // the last release names none

const pathOf = ({ topic, group }) => address`/broker/queues/${topic}/${group}`;

export async function show(context) {
  const [, topic, group] = context.args;
  return group ? showQueue(context, topic, group) : showList(context);
}

async function showList({ main, signal }) {
  const notice = new Notice();
  const more = h('p', { class: 'summary' });
  const table = new Table('Queues', [
    { name: 'Queue', node: (q) => h('a', { href: address`#/queues/${q.topic}/${q.group}` }, `${q.topic}/${q.group}`) },
    { name: 'Waiting', num: true, text: (q) => count(q.waiting) },
    { name: 'In flight', num: true, text: (q) => count(q.in_flight) },
    { name: 'Oldest', num: true, text: oldest },
    { name: 'Retried', num: true, text: (q) => count(q.totals.retried) },
    { name: 'Dead letters', num: true, text: (q) => count(q.dead_letters) },
    { name: 'State', text: state },
  ], (q) => `${q.topic}/${q.group}`, 'There is no queue yet. One is created when a worker first takes messages from a topic.');
  main.append(h('h1', {}, 'Queues'), notice.node, table.node, more);
  poll(signal, notice, async () => {
    const { queues, truncated } = await get('/broker/queues', { signal });
    more.textContent = truncated ? `Only the first ${count(queues.length)} by name are listed.` : '';
    table.update(queues);
  });
}

async function showQueue(context, topic, group) {
  const { main, signal } = context, path = pathOf({ topic, group });
  const notice = new Notice({ ofOneThing: true }), stuck = h('p', { class: 'notice info', hidden: true }), held = h('p', { class: 'notice info', hidden: true });
  const tiles = { waiting: new Tile('Waiting', true), flying: new Tile('In flight', true), oldest: new Tile('Oldest'), dead: new Tile('Dead letters') };
  const totals = new Facts(), settings = new Facts();
  const act = actor(context, notice, describe, () => refresh(true));
  const letters = linkButton('Show dead letters', '#/messages'), back = button('Give dead letters back', act(redrive));
  const change = button('Change settings', act(configure));
  const hold = button('Pause', act(pause)), empty = button('Purge', act(purge), 'danger'), jobs = jobList(path, signal, notice, act);
  letters.hidden = back.hidden = change.disabled = hold.disabled = empty.disabled = true;
  main.append(crumb('Queues', '#/queues'), head(`${topic}/${group}`, letters, back, hold, change, empty), notice.node, held, stuck, tileRow(tiles),
    jobs.node, panel('Totals', totals.node), panel('Settings', settings.node));

  async function describe() {
    const q = await get(path, { signal }), s = q.settings;
    tiles.waiting.set(count(q.waiting), `and ${count(q.delayed)} not due yet`);
    tiles.waiting.spark.add(q.waiting);
    tiles.flying.set(count(q.in_flight), s.paused ? 'no more while paused' : `of at most ${count(s.max_in_flight)}`);
    tiles.flying.spark.add(q.in_flight);
    tiles.oldest.set(oldest(q), q.waiting ? 'waiting so far' : 'nothing is waiting');
    tiles.dead.set(count(q.dead_letters), `in ${s.dead_letter_topic}`);
    const cause = causes[q.limited];
    held.hidden = !cause;
    held.textContent = cause ? `The queue is ${state(q)}, and hands out no new jobs. ${cause}` : '';
    stuck.hidden = !q.dead_letter_error;
    stuck.textContent = q.dead_letter_error ? `${plural(q.dead_pending, 'dead letter')} cannot be stored: ${q.dead_letter_error}` : '';
    const { delivered, acked, retried, dead, expired, cancelled } = q.totals;
    totals.update({ Delivered: count(delivered), Acknowledged: count(acked), Retried: count(retried), 'Given up': count(dead), Expired: count(expired), Cancelled: count(cancelled) });
    settings.update({
      Lease: duration(s.lease_ms), Attempts: s.max_attempts ? count(s.max_attempts) : 'no limit', 'First backoff': duration(s.backoff_ms),
      'Longest backoff': duration(s.backoff_max_ms), Ordered: s.ordered ? 'yes' : 'no', Dispatch: dispatches[dispatchOf(s)],
    });
    letters.href = address`#/messages/${s.dead_letter_topic}`;
    letters.hidden = back.hidden = !q.dead_letters;
    hold.textContent = s.paused ? 'Resume' : 'Pause';
    change.disabled = hold.disabled = empty.disabled = false;
    return q;
  }
  const refresh = async (acted) => jobs.refresh(await describe(), acted);
  poll(signal, notice, () => refresh());
}

// settingFacts are what a queue's dialogs rely on. Its counts move all the time, so the dialogs say that.
function settingFacts({ settings }) {
  return {
    ...Object.fromEntries(numbers.map(([name, label, unit]) => [label, settings[name] / unit])),
    Dispatch: dispatches[dispatchOf(settings)], 'The dead-letter topic': settings.dead_letter_topic,
  };
}

async function redrive({ now: q, unchanged }) {
  const done = await form({
    title: 'Give dead letters back?', action: 'Give them back',
    cost: () => ({ says: [`The workers of ${q.group} get ${plural(q.dead_letters, 'message')} again, and any that it gives up before you confirm. Fix what made them fail first, or they will become dead letters again.`] }),
    check: unchanged(settingFacts),
    submit: () => call('POST', `${pathOf(q)}/redrive`),
  });
  return done && `Gave back ${plural(done.data.count, 'message')}.`;
}

async function pause({ now, unchanged }) {
  const { paused } = now.settings, verb = paused ? 'Resume' : 'Pause';
  const done = await form({
    title: `${verb} the queue?`, action: `${verb} it`,
    cost: () => ({ says: [paused ? 'Workers get messages again.' : 'Workers finish what they have, and get nothing new. Producers can go on.'] }),
    check: unchanged(settingFacts),
    submit: () => call('POST', `${pathOf(now)}/${verb.toLowerCase()}`),
  });
  return done && `The queue is ${paused ? 'resumed' : 'paused'}.`;
}

async function purge({ now: q, unchanged }) {
  const done = await confirm({
    title: 'Purge the queue?', action: 'Purge it', name: q.group, check: unchanged(settingFacts), submit: () => call('POST', `${pathOf(q)}/purge`),
    text: `This cancels ${plural(q.waiting + q.delayed + q.in_flight, 'job')} for good, and any that arrive before you confirm. Dead letters stay, and other readers of the topic are not affected.`,
  });
  return done && `Cancelled ${plural(done.data.count, 'job')}.`;
}

// The settings that are numbers: name, label, and what a unit of the field is to the server.
const numbers = [
  ['lease_ms', 'Lease (seconds)', 1000], ['max_attempts', 'Attempts (0: no limit)', 1], ['backoff_ms', 'First backoff (seconds)', 1000],
  ['backoff_max_ms', 'Longest backoff (seconds)', 1000], ['max_in_flight', 'In flight at most', 1],
];

async function configure({ now, unchanged }) {
  const { settings } = now;
  const inputs = numbers.map(([name, , unit]) => h('input', { type: 'number', min: 0, step: 1 / unit, required: true, value: settings[name] / unit }));
  const dispatch = select({}, Object.entries(dispatches));
  dispatch.value = dispatchOf(settings);
  const done = await form({
    title: 'Change settings', action: 'Save',
    content: [h('div', { class: 'columns' }, numbers.map(([, label], i) => field(label, inputs[i]))), field('Dispatch', dispatch)],
    cost() {
      const plan = Object.fromEntries(numbers.map(([name, , unit], i) => [name, Math.round(inputs[i].value * unit)]));
      if (dispatch.value !== dispatchOf(settings)) plan.dispatch = dispatch.value; // the last release would refuse any
      const end = plan.max_attempts ? `After ${plural(plan.max_attempts, 'attempt')} it becomes a dead letter.` : 'It is never given up.';
      return { says: [`A message that is not acknowledged within ${duration(plan.lease_ms)} is delivered again. ${end}`], plan };
    },
    check: unchanged(settingFacts),
    submit: (plan) => call('PUT', pathOf(now), { body: JSON.stringify(plan) }),
  });
  return done && 'The settings are changed.';
}
