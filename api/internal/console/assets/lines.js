// A list of lines under column headings, each of which opens to show more: a topic's messages, or a stream's appends.

import { h } from './dom.js';
import { Notice } from './poll.js';

const columnMax = 24; // characters, except in the last column

// Cells and headings are objects whose member names are the columns' classes.
const spans = (cells) => Object.entries(cells).map(([name, content]) => h('span', { class: name }, content));

export class Lines {
  constructor(label, headings) {
    this.rows = new Map();
    this.headings = h('div', { class: 'headings', 'aria-hidden': 'true' }, spans(headings));
    this.list = h('ol', { class: 'messages', 'aria-label': label });
    this.node = h('div', { class: 'lines', hidden: true }, this.headings, this.list);
  }

  // update keeps the lines that are there already, so that they stay open.
  update(items, key, make) {
    const rows = new Map(items.map((item) => [key(item), this.rows.get(key(item)) ?? make(item)]));
    for (const [key, row] of this.rows) if (!rows.has(key)) row.remove();
    let place = this.list.firstChild;
    for (const row of rows.values()) {
      if (row === place) place = place.nextSibling;
      else this.list.insertBefore(row, place);
    }
    this.rows = rows;
    this.node.hidden = !rows.size;
    this.align();
  }

  // align makes each column as wide as its longest cell. The lines are no table, so the browser does not.
  align() {
    for (const { className } of [...this.headings.children].slice(0, -1)) {
      const lengths = Array.from(this.node.getElementsByClassName(className), (cell) => cell.textContent.length);
      this.node.style.setProperty(`--${className}`, `${Math.min(columnMax, Math.max(...lengths))}ch`);
    }
  }
}

// lineThatOpens asks content for its nodes each time it is opened.
export function lineThatOpens(cells, content) {
  const details = h('details', {}, h('summary', {}, spans(cells)));
  details.addEventListener('toggle', async () => {
    details.querySelector('.message')?.remove();
    if (!details.open) return;
    const body = details.appendChild(h('div', { class: 'message' }));
    try {
      body.append(...await content());
    } catch (e) {
      const notice = new Notice();
      body.append(notice.node);
      notice.show(e);
    }
  });
  return h('li', {}, details);
}
