// How long requests take: the slow ones, the node's history, and each call's percentiles by stage.

import { h, field, Table } from './dom.js';
import { call, get } from './api.js';
import { Notice, poll } from './poll.js';
import { HistoryPanel } from './history.js';
import { panel } from './parts.js';
import { count, micros } from './format.js';
import { SlowRequests } from './slow.js';

const stages = ['total', 'unread', 'recv_parse', 'queue', 'commit', 'server'];
const percentiles = [['50%', 'p50_us'], ['90%', 'p90_us'], ['99%', 'p99_us'], ['99.9%', 'p99_9_us'], ['99.99%', 'p99_99_us'], ['99.999%', 'p99_999_us'], ['Max', 'max_us']];

export async function show({ main, signal, say }) {
  const notice = new Notice();
  const choice = h('select', {});
  const reset = h('button', { type: 'button' }, 'Start anew');
  const table = new Table('Percentiles per stage', [
    { name: 'Stage', text: (r) => r.name }, { name: 'Requests', num: true, text: (r) => count(r.count) },
    ...percentiles.map(([name, key]) => ({ name, num: true, text: (r) => micros(r[key]) })),
  ], (r) => r.name, 'Nothing was measured yet.');
  table.node.classList.add('broad');
  const aboutUnread = h('p', { class: 'hint', hidden: true }, 'The row unread has only the waits of 1 ms or more.');
  const slow = new SlowRequests();
  main.append(h('h1', {}, 'Latency'), notice.node, ...slow.nodes, new HistoryPanel('All requests over time', signal).node,
    panel('Stages of each call', h('p', { class: 'summary' }, 'These count from the node’s start, or from when somebody pressed Start anew. ',
      h('a', { href: new URL('../docs/latency#stages', import.meta.url) }, 'The manual explains the stages.')),
    h('div', { class: 'filters' }, field('Request', choice), h('div', { class: 'actions' }, reset)), table.node, aboutUnread));

  let routes = [], settled = false;
  const draw = () => {
    const route = routes.find((r) => r.route === choice.value);
    const rows = route ? stages.map((name) => ({ name, ...route.stages[name] })).filter((r) => r.count > 0) : [];
    table.update(rows);
    aboutUnread.hidden = !rows.some((r) => r.name === 'unread');
  };
  const refresh = async () => {
    slow.update(await get('/admin/slow', { signal }));
    ({ routes } = await get('/admin/timing', { signal }));
    routes.sort(byInterest);
    offer(choice, routes);
    if (!settled && routes.length) { // Until something commits, the choice is only the best so far.
      choice.value = routes[0].route;
      settled = commits(routes[0]) > 0;
    }
    draw();
  };
  choice.addEventListener('change', () => {
    settled = true;
    draw();
  });
  reset.addEventListener('click', async () => {
    try {
      await call('GET', '/admin/timing', { query: { reset: 1 }, signal });
      say('Measuring starts anew.');
      await refresh();
    } catch (e) {
      notice.show(e);
    }
  });
  let width;
  const resized = new ResizeObserver(() => width !== slow.figure.clientWidth && requestAnimationFrame(() => {
    width = slow.figure.clientWidth;
    slow.draw();
  }));
  resized.observe(slow.figure);
  signal.addEventListener('abort', () => resized.disconnect());
  poll(signal, notice, refresh, 3000);
}

const requests = (r) => r.stages.total?.count ?? 0;
const commits = (r) => r.stages.commit?.count ?? 0;
const writes = (r) => /^(POST|PUT|DELETE) /.test(r.route);

// byInterest puts the route with the most commits first. A follower commits nothing, so the writes that it passes on
// come next, before reads such as the console's own.
const byInterest = (a, b) => commits(b) - commits(a) || writes(b) - writes(a) || requests(b) - requests(a);

// offer adds the routes that are new, and moves none.
function offer(choice, routes) {
  const known = new Set(Array.from(choice.options, (o) => o.value));
  choice.append(...routes.filter((r) => !known.has(r.route)).map((r) => h('option', { value: r.route }, r.route)));
}
