// The slow requests of this node: the entries as a table, a time line with a lane for each cause, and what the causes mean.

import { h, text, field, select, updating, Table } from './dom.js';
import { lanePlot } from './chart.js';
import { panel } from './parts.js';
import { bytes, count, micros, moment, plural, sum } from './format.js';

const periods = [[0, 'All'], [36e5, 'Last hour'], [6e5, 'Last 10 min'], [6e4, 'Last minute']];
const spanMsLeast = 60000; // of the time line
const rowsAtFirst = 10;
const stageShareLeast = 0.01; // of a request's time; a shorter stage explains nothing

const stages = ['unread', 'recv_parse', 'queue', 'server', 'commit', 'send'];
const commitParts = ['batching', 'own_disk', 'followers'];

// culprits are phrases about who had a part in an entry of the slow log. The server leaves out what the token may not see.
export const culprits = (e) => [
  e.filled_by && `${e.filled_by.topic} filled the commits with ${bytes(e.filled_by.bytes)} as stored`,
  e.follower && `waited for ${e.follower}`,
  [e.topic && `topic ${e.topic}`, e.request_bytes && `${bytes(e.request_bytes)} in as sent`, e.response_bytes && `${bytes(e.response_bytes)} out as sent`].filter(Boolean).join(', '),
  e.token && `token ${e.token}`,
  e.housekeeping && `housekeeping: ${e.housekeeping.join(', ')}`,
].filter(Boolean);

export class SlowRequests {
  constructor() {
    this.summary = h('p', { class: 'summary' });
    this.commonest = h('p', { hidden: true });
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
      { name: 'Request', node: (e) => h('span', {}, e.route.split(/(?=\/)/).map((part) => [part, h('wbr')])) },
      { name: 'Culprits', text: (e) => culprits(e).join('\n') },
      { name: 'Requests', num: true, text: (e) => count(e.count) },
      { name: 'Longest', num: true, text: (e) => micros(e.total_us) },
      { name: 'Its stages', node: stagesCell },
    ], (e) => e.key);
    this.table.most = rowsAtFirst;
    this.table.node.classList.add('broad', 'entries');
    this.table.node.hidden = true;
    this.scale = h('p', { class: 'summary', hidden: true }, 'A taller bar took longer, on a logarithmic scale.');
    this.nodes = [panel('Slow requests', this.summary, this.commonest, this.filters, this.table.node), panel('Their causes', this.scale, this.figure, this.seen, this.others)];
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
        : `${plural(requestsOf(shown), 'request')} over ${micros(after)} on this node. Those that one stall held up share a row, which describes the slowest.${dropped}`);
    text(this.commonest, [commonest(shown, (e) => e.filled_by?.topic, 'Writes to'), commonest(shown, (e) => e.follower, 'The follower')].join(' ').trim());
    this.commonest.hidden = !this.commonest.textContent;
    this.filters.hidden = !slow.length;
    this.table.node.hidden = this.scale.hidden = this.figure.hidden = !shown.length;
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

// commonest is a sentence about the culprit of one kind that the entries name most often, which the newest rows may not show.
function commonest(entries, nameOf, kind) {
  const requests = new Map();
  for (const e of entries.filter(nameOf)) requests.set(nameOf(e), (requests.get(nameOf(e)) ?? 0) + e.count);
  const [most] = [...requests].sort((a, b) => b[1] - a[1]);
  return most ? `${kind} ${most[0]} had a part in ${count(most[1])} of them.` : '';
}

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
    const us = (name) => e.stages[`${name}_us`];
    const longest = (names) => names.filter((name) => us(name) >= stageShareLeast * e.total_us).sort((a, b) => us(b) - us(a));
    const told = (name) => `${name} ${micros(us(name))}`;
    const parts = longest(commitParts).map(told).join(', ');
    text(node, longest(stages).map((name) => (name === 'commit' && parts ? `${told(name)} (${parts})` : told(name))).join('\n'));
  });
}
