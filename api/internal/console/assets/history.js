// How long requests have taken lately, from the node's history: percentiles over time, and beside them the main cause of the slow ones.

import { h, text, field, select } from './dom.js';
import { get } from './api.js';
import { Notice, poll } from './poll.js';
import { legend, latencyPlot } from './chart.js';
import { Facts } from './parts.js';
import { culprits } from './slow.js';
import { count, duration, micros, plural, sum } from './format.js';

const periods = [[12e4, 'Last 2 min'], [9e5, 'Last 15 min'], [36e5, 'Last hour'], [864e5, 'Last day']];
const kinds = [['writes', 'Writes'], ['reads', 'Reads'], ['commits', 'Commits'], ['disk', 'Disk writes']];
const lines = [['p50_us', 'Median'], ['p99_us', '99%'], ['max_us', 'Slowest']];
const everyMs = 5000; // the history's shortest step
const stepsMost = 120;

// HistoryPanel polls by itself, so that a node without a history holds up nothing else in the view. more stands below the cause.
export class HistoryPanel {
  constructor(title, signal, more) {
    this.signal = signal;
    this.kind = select({ onchange: () => this.draw() }, kinds);
    this.period = select({ onchange: () => this.refresh() }, periods);
    this.period.value = 36e5;
    this.summary = h('p', { class: 'summary' });
    this.facts = new Facts();
    this.figure = h('div', { class: 'figure' });
    this.cause = h('div', { class: 'main-cause' });
    const filters = h('div', { class: 'filters' }, field('Times of', this.kind), field('Covering', this.period));
    this.times = h('div', { hidden: true }, this.facts.node, this.figure);
    this.aside = h('div', { hidden: true }, this.cause, more);
    this.node = h('section', { class: 'panel history' }, h('div', {}, h('h2', {}, title), this.summary, filters, this.times), this.aside);
    let width;
    const resized = new ResizeObserver(() => width !== this.figure.clientWidth && requestAnimationFrame(() => {
      width = this.figure.clientWidth;
      this.draw();
    }));
    resized.observe(this.figure);
    signal.addEventListener('abort', () => resized.disconnect());
    poll(signal, new Notice(), () => this.refresh(), everyMs);
  }

  async refresh() {
    const since = Number(this.period.value), uptime = this.history ? this.history.now_ms - this.history.started_ms : 0;
    const step = Math.max(everyMs, Math.ceil(Math.min(since, uptime) / stepsMost));
    let history;
    try {
      history = await get('/admin/history', { query: { since, step }, signal: this.signal });
    } catch (e) { // Earlier figures must not stay, because they would pass for the present.
      text(this.summary, `The history is unknown. ${e.message}`);
    }
    if (since !== Number(this.period.value)) return;
    this.history = history;
    this.times.hidden = this.aside.hidden = !history;
    this.draw();
  }

  draw() {
    if (!this.history) return;
    const { total, steps, covers_ms: covers, since_ms: since, step_ms: step, started_ms: started } = this.history;
    const kind = this.kind.value, name = this.kind.selectedOptions[0].text.toLowerCase(), all = total[kind];
    const when = `in the last ${duration(covers, 2)}${covers < since && total.from_ms === started ? ', since it started' : ''}`;
    text(this.summary, all.count ? `This node’s ${name} ${when}, in steps of ${duration(step)}.` : `This node has had no ${name} ${when}.`);
    this.times.hidden = !all.count;
    this.facts.update({ Median: `≤ ${micros(all.p50_us)}`, '99%': `≤ ${micros(all.p99_us)}`, Slowest: micros(all.max_us), Count: count(all.count) });
    this.explain();
    const width = this.figure.clientWidth;
    if (!all.count || !width) return this.figure.replaceChildren();
    const series = lines.map(([key]) => steps.map((p) => (p[kind].count ? [(p.from_ms + p.to_ms) / 2, p[kind][key]] : null)));
    const label = `The times of ${name} ${when}. ${lines.map(([key, line]) => `${line}: ${micros(all[key])}.`).join(' ')}`;
    this.figure.replaceChildren(latencyPlot({ width, height: 190, first: total.from_ms, last: total.to_ms, series, label }), legend(lines.map(([, line]) => line)));
  }

  explain() {
    const { causes, slow_after_us: after, now_ms: now } = this.history, [main, ...others] = causes;
    const worst = main?.worst;
    const paragraphs = !main ? [[`No request took more than ${micros(after)} in that time.`]] : [
      [`${count(main.count)} of ${plural(sum(causes, (c) => c.count), 'request')} over ${micros(after)}, the last ${duration(Math.max(now - main.last_ms, 0), 2)} ago.`],
      [main.meaning],
      worst && [`${[`The slowest took ${micros(worst.total_us)}: ${worst.route}`, ...culprits(worst)].join('; ')}.`],
      [main.advice, 'hint'],
      others.length && [`Also: ${others.map((c) => `${c.cause} (${count(c.count)})`).join(', ')}.`, 'hint'],
    ].filter(Boolean);
    const heading = main ? `Main cause: ${main.cause}` : 'No slow requests', shown = JSON.stringify([heading, paragraphs]);
    if (shown === this.shown) return;
    this.shown = shown;
    this.cause.replaceChildren(h('h3', {}, heading), ...paragraphs.map(([words, kind]) => h('p', { class: kind }, words)));
  }
}
