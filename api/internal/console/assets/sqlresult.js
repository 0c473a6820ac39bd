// The result of a SELECT: what may be wrong with it, what was read, and its rows, a page at a time.

import { h, text, badge, exactly, field, Table, updating } from './dom.js';
import { button, Facts } from './parts.js';
import { isExact } from './bytes.js';
import { limits, shown } from './results.js';
import { count, micros, plural } from './format.js';

const pageRows = 100;
const columnsMax = 100;

export class SQLResult {
  constructor() {
    this.node = h('section', { class: 'panel results sql', hidden: true, 'aria-label': 'Result' });
  }

  clear() {
    this.node.hidden = true;
    this.node.replaceChildren();
  }

  // show returns what a screen reader should hear of the result.
  show(answer, ms, download) {
    const { rows, columns, stats, truncated } = answer;
    const summary = `${plural(rows.length, 'row')} in ${micros(ms * 1000)}.`, warnings = warningsOf(answer);
    const facts = new Facts({ 'Messages read': count(stats.scanned), Matched: count(stats.matched), Skipped: count(stats.skipped) });
    this.node.hidden = false;
    this.node.replaceChildren(...[
      h('div', { class: 'toolbar' }, h('h2', {}, 'Result ', truncated && badge('bad', 'truncated')), h('p', { class: 'summary' }, summary)),
      truncated && h('p', { class: 'notice' }, answer.truncated_by === 'output' ? 'Only the first rows are shown. The download has all.'
        : `This result is incomplete: the query stopped ${limits[answer.truncated_by] ?? 'early'}. Rows may be missing, and totals too low.`),
      warnings.map((w) => h('p', { class: 'notice info' }, w)),
      h('div', { class: 'toolbar' }, facts.node, button('Download CSV', download)),
      pages(columns.slice(0, columnsMax), rows),
      h('p', { class: 'hint' }, columns.length > columnsMax && `${columnsMax} of ${count(columns.length)} columns are shown. `,
        'The download runs the query again, and has all columns and whole texts.'),
    ].flat().filter(Boolean));
    return [truncated && 'Truncated:', summary, warnings.length && `${plural(warnings.length, 'warning')}.`].filter(Boolean).join(' ');
  }
}

const warningsOf = ({ warnings, deleted_topics: deleted }) => [
  ...warnings.map((w) => `Warning: ${w}`),
  deleted && `Warning: topics were deleted during the query: ${deleted.join(', ')}`,
  !JSON.rawJSON && 'Warning: this browser rounds numbers of more than 15 digits. The download has them exactly.',
].filter(Boolean);

const isNumber = (value) => typeof value === 'number' || isExact(value);

// A row of * may lack a column, even one that is called "constructor".
const valueIn = (row, name) => (Object.hasOwn(row, name) ? row[name] : null);

function column(name, rows) {
  const example = rows.find((row) => valueIn(row, name) !== null);
  const node = () => {
    const cell = h('span');
    return updating(cell, ({ row }) => {
      const value = valueIn(row, name);
      cell.classList.toggle('null', value === null);
      exactly(cell, value === null ? 'NULL' : isExact(value) ? value.rawJSON : shown(value));
    });
  };
  return { name: name || '""', num: example && isNumber(example[name]), node };
}

// pages keeps only one page of rows in the document, however many there are.
function pages(names, rows) {
  const columns = [{ name: 'Row', text: (r) => count(r.number) }, ...names.map((name) => column(name, rows))];
  const table = new Table('Rows', columns, (r) => (r.number - 1) % pageRows, 'No rows.');
  table.node.tabIndex = 0; // it may scroll sideways
  const last = Math.max(1, Math.ceil(rows.length / pageRows)), range = h('p', { class: 'summary', role: 'status' });
  const number = h('input', { type: 'number', min: 1, max: last, onchange: () => turn(Math.trunc(number.value)) });
  const previous = button('Previous', () => turn(page - 1)), next = button('Next', () => turn(page + 1));
  let page;
  function turn(to) {
    number.value = page = Math.min(Math.max(to, 1), last);
    const first = (page - 1) * pageRows, part = rows.slice(first, first + pageRows);
    table.update(part.map((row, i) => ({ row, number: first + i + 1 })));
    text(range, `Rows ${count(first + 1)}–${count(first + part.length)} of ${count(rows.length)}`);
    previous.ariaDisabled = page === 1;
    next.ariaDisabled = page === last;
  }
  turn(1);
  return [last > 1 && h('div', { class: 'toolbar' }, range, h('div', { class: 'actions inline' }, field('Page', number), previous, next)), table.node];
}
