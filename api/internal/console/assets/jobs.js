// The jobs of one queue, page by page, and what can be done with one of them.

import { h, field, Table } from './dom.js';
import { address, get, post, withQuery } from './api.js';
import { sameAs } from './actions.js';
import { form } from './dialog.js';
import { button, panel } from './parts.js';
import { count, moment } from './format.js';

const states = { leased: 'In flight', delayed: 'Delayed', dead: 'Dead letters' };
const pageJobs = 20;
const name = (j) => `${j.topic}/${j.partition}/${j.offset}`;

// act makes the handler of a button from a dialog.
export function jobList(path, signal, notice, act) {
  let after, next, loadedAt; // the queue's counts when the list was loaded
  const turn = (to) => { after = to; load().catch((error) => notice.show(error)); };
  const state = h('select', { onchange: () => turn() }, Object.entries(states).map(([value, label]) => h('option', { value }, label)));
  const more = button('Next page', () => turn(next));
  // A dead letter that somebody has given back is a living job again, which its dialog must not cancel.
  const stillDead = (j) => sameAs({ jobs: [j] }, () => get(withQuery(`${path}/jobs`, { state: 'dead', after, limit: pageJobs }), { signal }),
    ({ jobs }) => ({ [`The job ${name(j)}`]: jobs.some((other) => name(other) === name(j)) ? 'dead' : 'no longer a dead letter' }));
  const ask = (j, verb, action, says, done) => button(action, act(() => form({
    title: `${action} ${name(j)}?`, action: `Yes, ${action.toLowerCase()}`, danger: verb === 'cancel', cost: () => ({ says: [says] }),
    check: j.state === 'dead' ? stillDead(j) : undefined,
    submit: async () => { await post(`${path}/${verb}`, { topic: j.topic, partition: j.partition, offset: j.offset }); return done; },
  })), 'small');
  const table = new Table('Jobs', [
    { name: 'Message', node: (j) => h('a', { href: address`#/messages/${j.topic}/${j.partition}?start=offset&offset=${j.offset}` }, name(j)) },
    { name: 'Attempts', num: true, text: (j) => count(j.attempts) },
    { name: 'State', text: (j) => j.reason ?? `${j.state} until ${moment(j.until_ms)}` },
    { name: 'Actions', node: (j) => h('div', { class: 'actions' },
      j.state === 'dead' ? ask(j, 'redrive', 'Retry', 'The workers get this message again.', 'The message is given back.') : [],
      ask(j, 'cancel', 'Discard', 'The queue will not hand this message out any more. It stays in its topic.', 'The job is cancelled.')) },
  ], (j) => `${j.state} ${name(j)}`, 'None on this page.');
  more.hidden = true;

  async function load() {
    const asked = { state: state.value, after, limit: pageJobs };
    const page = await get(withQuery(`${path}/jobs`, asked), { signal });
    if (asked.state !== state.value || asked.after !== after) return;
    table.update(page.jobs);
    more.hidden = !(next = page.next);
  }
  return {
    node: panel('Jobs', field('Show', state), table.node, h('div', { class: 'actions' }, button('First page', () => turn()), more)),
    // The server searches its log for jobs that are not in flight, so those are loaded only when the counts show a change.
    async refresh({ delayed, dead_letters: dead, totals }, acted) {
      const counts = { delayed: `${delayed} ${totals.retried}`, dead: `${dead} ${totals.dead}` }[state.value];
      if (acted || !counts || counts !== loadedAt) await load();
      loadedAt = counts;
    },
  };
}
