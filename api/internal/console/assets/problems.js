// What is wrong, on any node. The server makes the list, so a new kind of problem needs nothing here.

import { h, badge } from './dom.js';
import { get } from './api.js';
import { Notice, poll } from './poll.js';
import { count, plural } from './format.js';

const everyMs = 5000; // each time, the server asks all other nodes
const atOnce = 5; // that are shown until the others are asked for
const colours = { critical: 'bad', warning: 'warn' };

// problemsPanel polls by itself, so that a node that hangs holds up nothing else in the view.
export function problemsPanel(signal) {
  const title = h('h2', { 'aria-live': 'polite' }, 'Looking for problems…');
  const first = h('ul'), rest = h('ul'), summary = h('summary'), omitted = h('p', { class: 'hint' });
  const more = h('details', { hidden: true }, summary, rest, omitted);
  const node = h('section', { class: 'panel problems', 'aria-label': 'Problems' }, title, first, more);
  let shown;
  function update(state, heading, problems = [], others = 0) {
    const now = JSON.stringify([heading, problems, others]);
    if (now === shown) return;
    shown = now;
    node.dataset.state = state;
    title.textContent = heading;
    first.replaceChildren(...problems.slice(0, atOnce).map(item));
    rest.replaceChildren(...problems.slice(atOnce).map(item));
    more.hidden = problems.length <= atOnce;
    summary.textContent = `${count(rest.children.length + others)} more`;
    omitted.textContent = others ? `${count(others)} of them are not listed.` : '';
  }
  poll(signal, new Notice(), async () => {
    try {
      const { healthy, problems, counts, omitted: others } = await get('/admin/problems', { signal });
      const noticeKinds = new Set(problems.filter((p) => p.severity === 'notice').map((p) => p.kind));
      const wrong = [...noticeKinds].reduce((n, kind) => n - counts[kind], problems.length + others);
      if (!healthy) update(colours[problems[0].severity], plural(wrong, 'problem'), problems, others);
      else if (problems.length) update('plain', plural(problems.length + others, 'notice'), problems, others);
      else update('good', 'Nothing is wrong');
    } catch (e) {
      update('warn', `Problems are unknown. ${e.message}`); // an earlier "nothing is wrong" must not stay
    }
  }, everyMs);
  return node;
}

const sentence = (words) => `${words[0].toUpperCase()}${words.slice(1)}`;

function item(p) {
  return h('li', {}, badge(colours[p.severity] ?? 'plain', p.kind.replaceAll('_', ' ')),
    h('div', {}, h('p', {}, p.node_id ? [h('strong', {}, p.node_id), `: ${p.reason}`] : sentence(p.reason)), h('p', { class: 'hint' }, sentence(p.advice))));
}
