// The answer to a query or a join: what was read, a chart if there are windows, and tables.

import { h, exactly, field, select, Table, updating } from './dom.js';
import { TimeChart, seriesMax } from './chart.js';
import { isExact, toNumber } from './bytes.js';
import { count, dateTime, micros, plural, sum, wrongTypes } from './format.js';

const columnsMax = 12;
const cellMax = 200; // characters
const notMeasures = ['key', 'group', 'window_start_ms', 'window_end_ms', 'overflowed'];
export const limits = {
  rows: 'at its row limit', limit: 'at its message limit', time: 'at its time limit',
  columns: 'at its limit of columns', memory: 'at its memory limit', output: 'at the response size limit',
};

export class Results {
  constructor(signal) {
    this.chart = new TimeChart(signal, 240);
    this.node = h('section', { class: 'panel results', hidden: true, 'aria-label': 'Result' });
  }

  show(answer, ms) {
    const { rows, aggregates = [], stats } = answer;
    const read = stats.scanned ?? stats.left_scanned + stats.right_scanned;
    const joined = stats.scanned === undefined;
    const summary = `${plural(aggregates.length || rows.length, 'row')} from ${plural(read, 'message')} in ${micros(ms * 1000)}.`;
    this.node.hidden = false;
    this.node.replaceChildren(...[
      h('div', { class: 'toolbar' }, h('h2', {}, 'Result'), h('p', { class: 'summary', role: 'status' }, summary)),
      warnings(answer, read).map((w) => h('p', { class: 'notice info' }, w)),
      aggregates[0]?.window_start_ms !== undefined && this.plot(aggregates),
      aggregates.length > 0 && table('Aggregates', aggregates.map(aggregateCells)),
      (rows.length > 0 || !aggregates.length) && table('Rows', rows.map(joined ? joinCells : (row) => cells(row))),
    ].flat().filter(Boolean));
  }

  // plot draws one measure, with a line for each of the largest groups.
  plot(aggregates) {
    const measures = Object.keys(aggregates[0]).filter((name) => !notMeasures.includes(name));
    const measure = select({}, measures), note = h('p', { class: 'hint' });
    const draw = () => {
      const groups = Map.groupBy(aggregates, (a) => Object.values(a.group).map(shown).join(', '));
      const series = [...groups].map(([name, list]) => ({
        name: name || measure.value,
        points: list.map((a) => [a.window_start_ms, toNumber(a[measure.value])]).filter(([, v]) => Number.isFinite(v)).sort(([a], [b]) => a - b),
      })).map((s) => ({ ...s, weight: sum(s.points, ([, v]) => Math.abs(v)) })).sort((a, b) => b.weight - a.weight);
      note.textContent = series.length > seriesMax ? `The ${seriesMax} largest of ${count(series.length)} groups are drawn.` : '';
      this.chart.draw(series.slice(0, seriesMax), `${measure.value} by window; the table below has the figures.`);
    };
    measure.addEventListener('change', draw);
    draw();
    return [measures.length > 1 && h('div', { class: 'inline' }, field('Chart of', measure)), this.chart.node, note];
  }
}

function warnings({ stats, truncated, truncated_by: by }, read) {
  const missing = Object.entries({ ...stats.fields, ...stats.left_fields, ...stats.right_fields }).filter(([, n]) => n === 0).map(([name]) => name);
  const skipped = stats.skipped ?? stats.left_skipped + stats.right_skipped;
  const first = stats.first_skipped ?? stats.left_first_skipped ?? stats.right_first_skipped;
  return [
    truncated && `It stopped ${limits[by] ?? 'early'}, so there may be more.`,
    read > 0 && missing.length > 0 && `No message has the field ${missing.join(', ')}.`,
    ...wrongTypes(stats),
    skipped > 0 && `Skipped ${plural(skipped, 'message')}.${first ? ` The first is offset ${first.offset} of partition ${first.partition}: ${first.reason}.` : ''}`,
  ].filter(Boolean);
}

const isObject = (v) => v !== null && typeof v === 'object' && !Array.isArray(v) && !isExact(v);

// Cells are a row's pairs of column and value.
const cells = (row, prefix = '') => (isObject(row) ? Object.entries(row).map(([name, v]) => [prefix + name, v]) : [[`${prefix}value`, row]]);
const joinCells = (row) => [['key', row.key], ...['left', 'right'].flatMap((side) => (row[side] === null ? [] : cells(row[side], `${side}.`)))];

function aggregateCells(a) {
  const window = a.window_start_ms === undefined ? [] : [['window', dateTime(a.window_start_ms).replace(/\.000$/, '')]];
  return [...window, ...cells(a.group), ...cells(a).filter(([name]) => !notMeasures.includes(name))];
}

export function shown(value) {
  const words = typeof value === 'string' ? value : JSON.stringify(value) ?? '';
  return words.length > cellMax ? `${words.slice(0, cellMax)}…` : words;
}

function table(caption, lists) {
  const rows = lists.map((list, i) => ({ i, values: new Map(list) }));
  const names = [...new Set(lists.flatMap((list) => list.map(([name]) => name)))];
  const columns = names.slice(0, columnsMax).map((name) => {
    const example = rows.find((r) => r.values.get(name) != null)?.values.get(name);
    const node = () => {
      const cell = h('span');
      return updating(cell, (r) => exactly(cell, shown(r.values.get(name))));
    };
    return { name: name || '""', num: typeof example === 'number' || isExact(example), node };
  });
  const t = new Table(caption, [{ name: 'Row', text: (r) => count(r.i + 1) }, ...columns], (r) => r.i, 'Nothing matches.');
  t.update(rows);
  t.node.tabIndex = 0; // it may scroll sideways
  const more = names.length > columnsMax && h('p', { class: 'hint' }, `${columnsMax} of ${count(names.length)} columns are shown. Choose others with left_fields.`);
  return [t.node, more];
}
