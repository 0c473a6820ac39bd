// Helpers that create and update elements. Text is always inserted as text nodes, so no topic name, key or message is
// ever parsed as HTML.
//
// Pages are built once and then updated in place. Replacing an element would lose the keyboard focus and a screen
// reader's position.

import { count } from './format.js';

const rowsAtOnce = 100; // that a table shows until it is asked for more
const svgNamespace = 'http://www.w3.org/2000/svg';

// h makes an element. Properties: on… are listeners, class and others attributes; true is an empty attribute, and
// false, null and undefined are none. Children: nodes, strings, lists of them.
export function h(tag, properties = {}, ...children) {
  return fill(document.createElement(tag), properties, children);
}

// s is h for SVG.
export function s(tag, properties = {}, ...children) {
  return fill(document.createElementNS(svgNamespace, tag), properties, children);
}

function fill(element, properties, children) {
  for (const [name, value] of Object.entries(properties)) {
    if (name.startsWith('on')) element.addEventListener(name.slice(2), value);
    else if (value !== false && value != null) element.setAttribute(name, value === true ? '' : value);
  }
  element.append(...children.flat(Infinity).filter((c) => c != null && c !== false).map((c) => (typeof c === 'string' ? visible(c) : c)));
  return element;
}

// visible spells out the characters that change the direction of text. Obeyed, they would let a producer make one
// name or amount look like another.
export const visible = (value) => value.replace(/\p{Bidi_Control}/gu, (c) => `<U+${c.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}>`);

// text changes an element's text, if it is another one.
export function text(element, value) {
  const shown = visible(String(value ?? ''));
  if (element.textContent !== shown) element.textContent = shown;
}

// exactly is text for keys and values, in which spaces count. Those at an end could not be seen, so such a text gets
// quotes, which are not copied with it.
export function exactly(element, value) {
  text(element, value);
  element.classList.add('exact');
  element.classList.toggle('padded', value !== value.trim());
  return element;
}

let labels = 0;

// field is a labelled control. Further nodes stand below it; the last of them may be a hint, which then describes it.
export function field(label, control, hint) {
  control.id ||= `field-${++labels}`;
  const below = hint ? h('small', { class: 'hint', id: `${control.id}-hint` }, hint) : null;
  if (below) control.setAttribute('aria-describedby', below.id);
  return h('div', { class: 'field' }, h('label', { for: control.id }, label), control, below);
}

// select is a list to choose from, of values or of [value, text].
export function select(properties, options) {
  return h('select', properties, options.map((o) => {
    const [value, shown] = Array.isArray(o) ? o : [o, o];
    return h('option', { value }, String(shown));
  }));
}

// badge is a word with a colour; the word says it all.
export function badge(kind, word) {
  return h('span', { class: `badge ${kind}` }, word);
}

// Table is a table whose rows are kept by key. On a phone each row becomes a card: that takes the meaning from the
// elements in some browsers, so their roles are spelled out.
export class Table {
  // columns: {name, num, text(row)} or {name, node(row)}, the latter made once per row; a node may have update(row).
  constructor(caption, columns, key, empty = 'Nothing yet.') {
    this.columns = columns;
    this.key = key;
    this.rows = new Map();
    this.body = h('tbody', { role: 'rowgroup' });
    this.empty = h('p', { class: 'empty', hidden: true }, empty);
    this.table = h('table', { role: 'table' },
      h('caption', { class: 'unseen' }, caption),
      h('thead', { role: 'rowgroup' }, h('tr', { role: 'row' },
        columns.map((c) => h('th', { role: 'columnheader', scope: 'col', class: c.num ? 'num' : false }, c.name)))),
      this.body);
    this.most = rowsAtOnce;
    this.more = h('button', { type: 'button', class: 'more small', hidden: true, onclick: () => { this.most += rowsAtOnce; this.update(this.all); } });
    this.node = h('div', { class: 'table' }, this.table, this.empty, this.more);
  }

  update(all) {
    const rows = all.slice(0, this.most);
    this.all = all;
    this.more.hidden = rows.length === all.length;
    if (!this.more.hidden) text(this.more, `Show more of the ${count(all.length)}`);
    const keys = new Set(rows.map(this.key));
    for (const [key, line] of this.rows) {
      if (keys.has(key)) continue;
      line.row.remove();
      this.rows.delete(key);
    }
    const focused = document.activeElement;
    let place = this.body.firstChild;
    for (const row of rows) {
      const key = this.key(row);
      let line = this.rows.get(key);
      if (!line) this.rows.set(key, line = this.make(row));
      if (line.row === place) place = place.nextSibling;
      else this.body.insertBefore(line.row, place);
      for (const set of line.setters) set(row);
    }
    if (focused !== document.activeElement) focused?.focus({ preventScroll: true }); // its row has moved
    this.table.hidden = rows.length === 0;
    this.empty.hidden = rows.length > 0;
  }

  make(row) {
    const setters = [];
    const cells = this.columns.map((c, i) => {
      const cell = h(i ? 'td' : 'th', { role: i ? 'cell' : 'rowheader', scope: i ? false : 'row', 'data-label': c.name, class: c.num ? 'num' : false });
      if (c.text) {
        const value = cell.appendChild(h('span'));
        setters.push((r) => text(value, c.text(r)));
      } else {
        const node = cell.appendChild(c.node(row));
        if (node.update) setters.push(node.update);
      }
      return cell;
    });
    return { row: h('tr', { role: 'row' }, cells), setters };
  }
}

// updating gives a node an update that a Table calls.
export function updating(node, update) {
  node.update = update;
  return node;
}
