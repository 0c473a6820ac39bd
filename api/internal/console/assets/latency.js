// How long requests take, per stage: percentiles since the start of the node or the last reset, as a plot and as a table.
// Below them stand the slow requests.

import { h, text, field, Table } from './dom.js';
import { call, get } from './api.js';
import { Notice, poll } from './poll.js';
import { legend, percentilePlot, pointsOf } from './chart.js';
import { count, micros } from './format.js';
import { SlowRequests } from './slow.js';

const stages = [
  ['total', 'Total'], ['commit', 'Wait for the disk'], ['server', 'Handler'], ['queue', 'Wait for the handler'], ['recv_parse', 'Receive and parse'],
  ['unread', 'Unread'],
];
const percentiles = [['50%', 'p50_us'], ['90%', 'p90_us'], ['99%', 'p99_us'], ['99.9%', 'p99_9_us'], ['99.99%', 'p99_99_us'], ['99.999%', 'p99_999_us'], ['Max', 'max_us']];

export async function show({ main, signal, say }) {
  const notice = new Notice();
  const choice = h('select', {});
  const reset = h('button', { type: 'button' }, 'Start anew');
  const summary = h('p', { class: 'summary' });
  const figure = h('div', { class: 'figure' });
  const table = new Table('Percentiles per stage', [
    { name: 'Stage', text: (r) => r.label }, { name: 'Requests', num: true, text: (r) => count(r.count) },
    ...percentiles.map(([name, key]) => ({ name, num: true, text: (r) => micros(r[key]) })),
  ], (r) => r.name, 'Nothing was measured yet.');
  table.node.classList.add('broad');
  const aboutUnread = h('p', { class: 'hint', hidden: true }, 'Unread is the time before the server read a request. Its row has only the waits of 1 ms or more.');
  const slow = new SlowRequests();
  main.append(h('h1', {}, 'Latency'), notice.node,
    h('div', { class: 'panel controls' }, field('Request', choice), h('div', { class: 'actions' }, reset)),
    h('section', { class: 'panel', 'aria-label': 'Plot' }, summary, legend(stages.map(([, label]) => label)), figure),
    h('section', { class: 'panel' }, h('h2', {}, 'The same as a table'), table.node, aboutUnread), ...slow.nodes);

  let routes = [], settled = false;
  const draw = () => {
    const route = routes.find((r) => r.route === choice.value);
    const rows = route ? stages.map(([name, label], style) => ({ name, label, style, ...route.stages[name] })).filter((r) => r.count > 0) : [];
    text(summary, route ? `${route.route} on this node: percentiles on a logarithmic axis` : 'Nothing was measured yet.');
    table.update(rows);
    aboutUnread.hidden = !rows.some((r) => r.name === 'unread');
    plot(figure, route?.route, rows);
  };
  const refresh = async () => {
    ({ routes } = await get('/admin/timing', { signal }));
    routes.sort(byInterest);
    offer(choice, routes);
    if (!settled && routes.length) { // Until something commits, the choice is only the best so far.
      choice.value = routes[0].route;
      settled = commits(routes[0]) > 0;
    }
    draw();
    slow.update(await get('/admin/slow', { signal }));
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
  const resized = new ResizeObserver(() => {
    draw();
    slow.draw();
  });
  resized.observe(figure);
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

// amongAll are the points of a stage that is recorded only for the slowest requests. If those are one in a hundred, their
// median is the 99.5th percentile of all.
function amongAll(stage, total) {
  const shift = Math.log10(total.count / stage.count), end = pointsOf(total).at(-1)[0];
  return pointsOf(stage).map(([nines, us]) => [Math.min(nines + shift, end), us]);
}

function plot(figure, route, rows) {
  const width = figure.clientWidth;
  if (!rows.length || !width) {
    figure.replaceChildren();
    return;
  }
  const series = rows.map((r) => ({ style: r.style, points: r.name === 'unread' ? amongAll(r, rows[0]) : pointsOf(r) }));
  const label = `Latency of ${route} by percentile, one line per stage; the table below has the figures.`;
  figure.replaceChildren(percentilePlot({ width, height: Math.max(240, Math.min(380, width / 2)), series, label, format: micros }));
}
