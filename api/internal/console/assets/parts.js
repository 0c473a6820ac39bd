// Pieces that many views are made of.

import { h, text, badge, updating } from './dom.js';
import { Sparkline } from './chart.js';

// head is a view's heading, with what can be done there.
export const head = (title, ...actions) => h('div', { class: 'head' }, h('h1', {}, title), h('div', { class: 'actions' }, actions));
export const crumb = (name, href) => h('p', { class: 'crumb' }, h('a', { href }, name));
export const panel = (title, ...content) => h('section', { class: 'panel' }, h('h2', {}, title), content);
export const linkButton = (label, href) => h('a', { class: 'button', href }, label);

// button does nothing while it has aria-disabled. Unlike one that is disabled, it then keeps the focus.
export function button(label, action, kind = false) {
  const node = h('button', { type: 'button', class: kind, onclick: () => node.ariaDisabled === 'true' || action() }, label);
  return node;
}

// runButton is the submit button that says Stop while its work runs. The second half of a double click is not meant as that.
export const runButton = () => h('button', { type: 'submit', class: 'primary', onclick: (e) => e.detail > 1 && e.preventDefault() }, 'Run');

// link leads to the page of one thing in a view.
export const link = (view, name) => h('a', { href: `#/${view}/${encodeURIComponent(name)}` }, name);

// input is a field for names and other text that a browser should not correct.
export const input = (properties) => h('input', { autocomplete: 'off', spellcheck: 'false', ...properties });
export const nameInput = (properties) => input({ required: true, pattern: '[A-Za-z0-9._\\-]{1,249}', ...properties });
export const timeInput = () => h('input', { type: 'datetime-local', step: 1, required: true });

// limitInput is {control, value()} for a limit that is shown in a larger unit, such as bytes in MiB. An empty one is 0.
// The number is shown rounded, and keeps its exact value until it is edited.
export function limitInput(limit, unit, placeholder) {
  const inUnits = limit / unit, rounded = Number(inUnits < 1 ? inUnits.toPrecision(3) : inUnits.toFixed(2));
  const control = h('input', { type: 'number', min: 0, step: 'any', placeholder, value: rounded || '' });
  const typed = (size) => (control.value > 0 ? Math.max(1, Math.round(control.value * size)) : 0); // 0 would lift the limit
  return { control, value: (size = unit) => (control.value === control.defaultValue && size === unit ? limit ?? 0 : typed(size)) };
}

// reveal shows or hides a control with its label. One that is hidden does not keep its form from being sent.
export function reveal(control, shown) {
  control.closest('.field').hidden = control.disabled = !shown;
}

// stateBadge is a table's cell with a state; kinds gives its colour.
export function stateBadge(kinds) {
  const node = h('span');
  return updating(node, ({ state }) => {
    if (node.textContent !== state) node.replaceChildren(badge(kinds[state] ?? 'plain', state));
  });
}

// Facts is a list of names and values that is updated in place.
export class Facts {
  constructor(values = {}) {
    this.node = h('dl', { class: 'facts' });
    this.values = new Map();
    this.update(values);
  }

  update(values) {
    for (const [name, value] of Object.entries(values)) {
      if (this.values.has(name)) text(this.values.get(name), value);
      else this.add(name, value);
    }
  }

  // add appends a row, even if one has that name.
  add(name, value) {
    const shown = h('dd');
    text(shown, value);
    this.values.set(name, shown);
    this.node.append(h('div', {}, h('dt', {}, name), shown));
  }
}

// Tile is one large figure with a note below it, and perhaps its course.
export class Tile {
  constructor(name, moving = false) {
    this.value = h('p', { class: 'value' }, '–');
    this.note = h('p', { class: 'note' });
    this.spark = moving ? new Sparkline() : null;
    this.node = h('div', { class: moving ? 'tile tall' : 'tile' }, h('h2', {}, name), this.value, this.note, this.spark?.node);
  }

  set(value, note = '') {
    text(this.value, value);
    text(this.note, note);
  }
}

export const tileRow = (tiles) => h('div', { class: 'tiles' }, Object.values(tiles).map((t) => t.node));
