// A long list that the server searches, sorts and pages. The URL holds the position, so Back returns to it.

import { h, text, field, select } from './dom.js';
import { get } from './api.js';
import { restartablePoll } from './poll.js';
import { button, input } from './parts.js';
import { count, plural } from './format.js';

const pageRows = 50;

// pagedList keeps a table filled from path, whose answer has the list under the plural of noun. sorts are pairs of
// the server's name and ours; prepare sees the rows before the table does. It returns {nodes, refresh}.
export function pagedList({ signal, params, remember }, { path, query, noun, sorts, table, notice, prepare }) {
  const search = input({ type: 'search', maxlength: 249, value: params.search ?? '', placeholder: 'part of a name' });
  const sort = select({}, sorts);
  if (sorts.some(([value]) => value === params.sort)) sort.value = params.sort;
  let offset = Math.max(0, Number.parseInt(params.offset, 10) || 0);
  const restart = restartablePoll(signal, notice, load);
  const summary = h('p', { class: 'summary' });
  const previous = button('Previous', () => refresh(offset - pageRows)), next = button('Next', () => refresh(offset + pageRows));
  const pager = h('div', { class: 'actions', hidden: true }, previous, next);
  const nothing = table.empty.textContent;

  async function load(signal) {
    const page = await get(path, { query: { ...query, search: search.value.trim(), sort: sort.value, offset, limit: pageRows }, signal });
    if (offset > 0 && page.count === 0) return refresh(offset - pageRows >= page.total ? 0 : offset - pageRows);
    const range = page.total > page.count ? `${count(offset + 1)}–${count(offset + page.count)} of ` : '';
    text(summary, range + plural(page.total, noun));
    text(table.empty, search.value ? `No ${noun} has that in its name.` : nothing);
    pager.hidden = !range;
    previous.ariaDisabled = offset === 0;
    next.ariaDisabled = !page.truncated;
    prepare?.(page[`${noun}s`]);
    table.update(page[`${noun}s`]);
  }

  // refresh loads at once, and drops an answer that is still on its way.
  function refresh(from = offset) {
    if (signal.aborted) return;
    offset = Math.max(0, from);
    remember({ search: search.value, sort: sort.selectedIndex ? sort.value : '', offset: offset || '' });
    restart();
  }

  search.addEventListener('input', () => refresh(0));
  sort.addEventListener('change', () => refresh(0));
  refresh();
  const controls = h('div', { class: 'filters' }, field('Search', search), field('Sort by', sort));
  return { refresh, nodes: [controls, table.node, h('div', { class: 'toolbar' }, summary, pager)] };
}
