// Durable Streams: the list by path, and one stream with its appends. Looking at a stream does not extend its life.

import { h, text, field, Table } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, restartablePoll } from './poll.js';
import { actor } from './actions.js';
import { confirm } from './dialog.js';
import { button, crumb, Facts, head, input, link, panel, stateBadge } from './parts.js';
import { Lines, lineThatOpens } from './lines.js';
import { valueView } from './value.js';
import { preview } from './bytes.js';
import { count, dateTime, moment, plural } from './format.js';

const pageRows = 50;

const stateOf = (s) => (s.closed ? 'closed' : 'open');
const expiryOf = (s) => (s.expires_ms === null ? 'never' : dateTime(s.expires_ms).slice(0, 19));

export async function show(context) {
  const path = context.args.slice(1).join('/');
  return path ? showStream(context, path) : showList(context);
}

function showList({ main, params, signal, remember }) {
  const notice = new Notice();
  const prefix = input({ type: 'search', value: params.prefix ?? '', placeholder: 'all streams', oninput: () => turn('') });
  const table = new Table('Streams', [
    { name: 'Stream', node: (s) => link('streams', s.path) },
    { name: 'State', node: () => stateBadge({ open: 'good' }) },
    { name: 'Content type', text: (s) => s.content_type },
    { name: 'Appends', num: true, text: (s) => count(s.appends) },
    { name: 'Expires', text: expiryOf },
  ], (s) => s.path);
  let after, page;
  const first = button('First page', () => turn('')), next = button('Next page', () => turn(page.next_after));
  const pager = h('div', { class: 'actions', hidden: true }, first, next);
  main.append(h('h1', {}, 'Streams'), notice.node, h('div', { class: 'filters' }, field('Path begins with', prefix)), table.node, pager);

  const refresh = restartablePoll(signal, notice, async (signal) => {
    page = await get('/broker/streams', { query: { prefix: prefix.value, after, limit: pageRows }, signal });
    text(table.empty, prefix.value || after ? 'There is no such stream.' : 'There is no stream yet. A PUT to /v1/stream/NAME creates one.');
    table.update(page.streams.map((s) => ({ ...s, state: stateOf(s) })));
    pager.hidden = !after && !page.next_after;
    first.ariaDisabled = !after;
    next.ariaDisabled = !page.next_after;
  });
  function turn(to) {
    after = to;
    remember({ prefix: prefix.value, after });
    refresh();
  }
  turn(params.after);
}

function showStream(context, path) {
  const { main, params, signal, remember } = context;
  const notice = new Notice({ ofOneThing: true }), facts = new Facts(), summary = h('p', { class: 'summary' });
  const lines = new Lines('Appends', { offset: 'Append', time: 'Time', preview: 'Data' });
  let offset, end, length, appends;
  const back = [button('First', () => turn(0)), button('Previous', () => turn(offset - pageRows))];
  const on = [button('Next', () => turn(end)), button('Last', () => turn(Math.max(end, length - pageRows)))];
  const pager = h('div', { class: 'actions', hidden: true }, back, on);
  const act = actor(context, notice, () => get(address`/broker/streams/${path}`, { query: { limit: 1 }, signal }));
  main.append(crumb('Streams', '#/streams'), head(path, button('Delete', act(remove), 'danger')), notice.node,
    panel('Details', facts.node), h('div', { class: 'toolbar' }, summary, pager), lines.node);

  // Appends never change, so a page is fetched again only when the stream's length has.
  const refresh = restartablePoll(signal, notice, async (signal) => {
    const read = (query) => get(address`/broker/streams/${path}`, { query, exact: true, signal });
    const { stream } = await read({ limit: 1 });
    if (offset >= stream.appends) offset = 0;
    if (!appends || stream.appends !== length) ({ page: appends, next_offset: end } = await read({ offset, limit: pageRows }));
    length = Math.max(stream.appends, end);
    facts.update({
      State: stateOf(stream), 'Content type': stream.content_type, Expires: expiryOf(stream), ...(stream.forked_from && { 'Forked from': stream.forked_from }),
    });
    lines.update(appends, (a) => `${a.offset} ${a.ts_ms}`, appendLine);
    pager.hidden = offset === 0 && end === length;
    text(summary, (pager.hidden ? '' : `${count(appends.length)} of `) + plural(length, 'append'));
    for (const b of back) b.ariaDisabled = offset === 0;
    for (const b of on) b.ariaDisabled = end === length;
  });
  function turn(to) {
    offset = Math.max(0, to);
    appends = null;
    remember({ offset: offset || '' });
    refresh();
  }
  turn(Number.parseInt(params.offset, 10) || 0);
}

function appendLine({ offset, ts_ms, messages, value = '', value_b64 }) {
  const data = value_b64 ? { base64: value_b64 } : { text: messages ? JSON.stringify(messages) : value };
  return lineThatOpens({ offset: String(offset), time: moment(ts_ms), preview: preview(data) || 'empty' }, () => valueView(data));
}

async function remove({ now: { stream: { path, appends } }, unchanged }) {
  const gone = await confirm({
    title: 'Delete this stream?', name: path, action: 'Delete the stream',
    text: `It will be permanently deleted, with its ${plural(appends, 'append')} and any that arrive before you confirm. Its readers get an error. Its forks keep what they inherited.`,
    // A stream has no id, but its first append never changes.
    check: unchanged(({ stream, page }) => ({ id: `${stream.content_type} ${appends && page[0]?.ts_ms}` })),
    submit: () => call('DELETE', address`/v1/stream/${path}`),
  });
  if (gone) location.hash = '#/streams';
  return gone && `Stream ${path} is deleted.`;
}
