// The slow requests of this node: a time line with a lane for each cause, what the causes mean, and the entries as a table.

import { h, text, field, select, updating, Table } from './dom.js';
import { lanePlot } from './chart.js';
import { panel } from './parts.js';
import { count, micros, moment, plural, sum } from './format.js';

const periods = [[0, 'All'], [36e5, 'Last hour'], [6e5, 'Last 10 min'], [6e4, 'Last minute']];
const spanMsLeast = 60000; // of the time line
const rowsAtFirst = 20;
const stageShareLeast = 0.01; // of a request's time; a shorter stage explains nothing

const stages = { unread_us: 'unread', recv_parse_us: 'receive and parse', queue_us: 'wait for the handler', server_us: 'handler', commit_us: 'commit' };
const commitParts = { batching_us: 'batching', own_disk_us: 'own disk', followers_us: 'followers' };

export class SlowRequests {
  constructor() {
    this.summary = h('p', { class: 'summary' });
    this.period = select({ onchange: () => this.draw() }, periods);
    this.cause = select({ onchange: () => this.draw() }, [['', 'All']]);
    this.filters = h('div', { class: 'filters', hidden: true }, field('Period', this.period), field('Cause', this.cause));
    this.figure = h('div', { class: 'figure' });
    this.seen = h('dl', { class: 'causes' });
    this.unseen = h('dl', { class: 'causes' });
    this.others = h('details', { hidden: true }, h('summary', {}, 'Causes that have not occurred'), this.unseen);
    this.table = new Table('Slow requests, newest first', [
      { name: 'Time', text: (e) => moment(e.at_ms) },
      { name: 'Cause', text: (e) => e.cause },
      { name: 'Request', text: (e) => e.route },
      { name: 'Requests', num: true, text: (e) => count(e.count) },
      { name: 'Longest', num: true, text: (e) => micros(e.total_us) },
      { name: 'Its stages', node: stagesCell },
      { name: 'Housekeeping', text: (e) => e.housekeeping?.join(', ') || 'none' },
    ], (e) => e.key);
    this.table.most = rowsAtFirst;
    this.table.node.classList.add('broad', 'entries');
    this.entries = panel('The last slow requests', h('p', { class: 'hint' }, 'Requests that one stall held up share a row.'), this.table.node);
    this.entries.hidden = true;
    this.nodes = [panel('Slow requests by cause', this.summary, this.filters, this.figure, this.seen, this.others), this.entries];
  }

  // update takes a response of /admin/slow.
  update(log) {
    const keys = new Set();
    for (const e of log.slow) { // Entries have no id, and two may be alike.
      e.key = `${e.at_ms} ${e.cause} ${e.route}`;
      while (keys.has(e.key)) e.key += '+';
      keys.add(e.key);
    }
    const causesOf = (of) => JSON.stringify(of?.causes);
    if (causesOf(log) !== causesOf(this.log)) this.explain(log.causes);
    this.log = log;
    this.draw();
  }

  explain(causes) {
    const seen = causes.filter((c) => c.count).sort((a, b) => b.count - a.count), unseen = causes.filter((c) => !c.count);
    const item = (c) => h('div', {}, h('dt', {}, h('b', {}, c.cause), h('span', {}, c.count ? ` ${plural(c.count, 'request')} since the start` : '')),
      h('dd', {}, c.meaning), h('dd', {}, c.advice));
    this.seen.replaceChildren(...seen.map(item));
    this.unseen.replaceChildren(...unseen.map(item));
    this.others.hidden = !unseen.length;
    const offered = new Set(Array.from(this.cause.options, (o) => o.value));
    this.cause.append(...seen.filter((c) => !offered.has(c.cause)).map((c) => h('option', { value: c.cause }, c.cause)));
  }

  draw() {
    if (!this.log) return;
    const { slow, now_ms: now, slow_after_us: after } = this.log;
    const period = Number(this.period.value), cause = this.cause.value;
    const shown = slow.filter((e) => (!period || e.at_ms >= now - period) && (!cause || e.cause === cause));
    const dropped = sum(this.log.causes, (c) => c.count) > requestsOf(slow) ? ' Others are only counted.' : '';
    text(this.summary, !slow.length ? `No request on this node has taken more than ${micros(after)} since its start.`
      : !shown.length ? 'No slow request matches.'
        : `${plural(requestsOf(shown), 'request')} over ${micros(after)} on this node. A taller bar took longer, on a logarithmic scale.${dropped}`);
    this.filters.hidden = !slow.length;
    this.entries.hidden = this.figure.hidden = !shown.length;
    this.table.update(shown);
    const width = this.figure.clientWidth, times = shown.map((e) => e.at_ms);
    if (!width) return this.figure.replaceChildren();
    const lanes = lanesOf(shown, this.log.causes);
    const label = `Slow requests over time. ${lanes.map((l) => `${l.name}: ${l.note}.`).join(' ')} The table below has each.`;
    // The server's clock may have been set back.
    const first = Math.min(now - (period || spanMsLeast), ...times), last = Math.max(now, ...times);
    this.figure.replaceChildren(lanePlot({ width, first, last, low: after, lanes, label }));
  }
}

const requestsOf = (entries) => sum(entries, (e) => e.count);

// lanesOf keeps the server's order of causes, so that lanes do not change places.
function lanesOf(entries, causes) {
  return causes.map((c) => [c.cause, entries.filter((e) => e.cause === c.cause)]).filter(([, own]) => own.length).map(([name, own]) => ({
    name, points: own.map((e) => [e.at_ms, e.total_us]),
    note: `${plural(requestsOf(own), 'request')}, up to ${micros(Math.max(...own.map((e) => e.total_us)))}`,
  }));
}

// stagesCell has a line for each stage that matters, the longest first.
function stagesCell() {
  const node = h('span', { class: 'stages' });
  return updating(node, (e) => {
    const longest = (names) => Object.keys(names).filter((key) => e.stages[key] >= stageShareLeast * e.total_us).sort((a, b) => e.stages[b] - e.stages[a]);
    const told = (key) => `${stages[key] ?? commitParts[key]} ${micros(e.stages[key])}`;
    const parts = longest(commitParts).map(told).join(', ');
    text(node, longest(stages).map((key) => (key === 'commit_us' && parts ? `${told(key)} (${parts})` : told(key))).join('\n'));
  });
}
