// Pipelines: queries and joins that keep running.

import { field, h, select, text, Table } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, poll } from './poll.js';
import { actor } from './actions.js';
import { confirm, form } from './dialog.js';
import { button, crumb, Facts, head, link, linkButton, panel, stateBadge, Tile, tileRow } from './parts.js';
import { layOut } from './bytes.js';
import { bytes, count, countOrUnknown, dateTime, plural, wrongTypes } from './format.js';

const states = { running: 'good', waiting: 'warn', paused: 'warn', failed: 'bad' };

export async function show(context) {
  return context.args[1] ? showPipeline(context, context.args[1]) : showList(context);
}

// trouble is what has gone wrong with a pipeline, in sentences.
function trouble(p) {
  const first = p.first_skipped ?? p.left_first_skipped ?? p.right_first_skipped;
  const lost = p.lost + p.lost_pending;
  return [
    p.reason && p.state !== 'paused' && `It ${p.state === 'failed' ? 'has failed' : 'waits'}: ${p.reason}.`,
    p.skipped > 0 && `It skipped ${plural(p.skipped, 'message')}${first ? `, first offset ${first.offset} of partition ${first.partition}${first.topic ? ` of ${first.topic}` : ''}: ${first.reason}` : ''}.`,
    ...(p.input_changes ?? []).map((change) => `Its input is not what it needs: ${change}.`),
    ...wrongTypes(p),
    p.late > 0 && `Too late for their windows: ${plural(p.late, 'message')}.`,
    lost > 0 && `Deleted before it could read them: ${plural(lost, 'message')}.`,
  ].filter(Boolean).join(' ');
}

async function showList({ main, signal }) {
  const notice = new Notice();
  const table = new Table('Pipelines', [
    { name: 'Pipeline', node: (p) => link('pipelines', p.name) },
    { name: 'State', node: () => stateBadge(states) },
    { name: 'Lag', num: true, text: (p) => count(p.lag) },
    { name: 'Rows', num: true, text: (p) => count(p.rows) },
    { name: 'Errors', text: (p) => trouble(p) || (p.skipped === null ? 'unknown' : 'none') },
  ], (p) => p.id, 'There is no pipeline yet. Write one in SQL, with CREATE PIPELINE.');
  main.append(head('Pipelines', linkButton('Write a query', '#/sql')), notice.node, table.node);
  poll(signal, notice, async () => {
    const { pipelines } = await get('/broker/pipelines', { signal });
    table.update(pipelines.sort((a, b) => (b.state === 'failed') - (a.state === 'failed')));
  });
}

async function showPipeline(context, name) {
  const { main, signal } = context;
  const notice = new Notice({ ofOneThing: true });
  const tiles = { state: new Tile('State'), lag: new Tile('Lag', true), rows: new Tile('Rows written', true) };
  const errors = h('p', { class: 'notice info', hidden: true });
  const facts = new Facts(), definition = h('pre'), output = linkButton('Show its rows', '#/messages');
  const positions = new Table('Positions', [
    { name: 'Topic', node: (p) => link('messages', p.topic) },
    { name: 'Partition', num: true, text: (p) => String(p.partition) },
    { name: 'Read up to', num: true, text: (p) => count(p.offset) },
    { name: 'End', num: true, text: (p) => count(p.end) },
  ], (p) => `${p.side} ${p.topic} ${p.partition}`, 'It has nothing to read.');
  const ignored = new Table('Ignored topics', [
    { name: 'Topic', node: (t) => link('topics', t.topic) },
    { name: 'Reason', text: (t) => t.reason },
  ], (t) => t.topic, '');
  const tables = new Table('Lookup tables', [
    { name: 'Topic', node: (t) => link('topics', t.topic) },
    { name: 'Rows', num: true, text: (t) => count(t.rows) },
    { name: 'Memory', num: true, text: (t) => bytes(t.memory_bytes) },
    { name: 'Without a key', num: true, text: (t) => count(t.keyless) },
    { name: 'Skipped', num: true, text: (t) => count(t.skipped) },
  ], (t) => t.place, '');
  const tablesPanel = panel('Lookup tables', tables.node), warnings = h('p', { class: 'notice info by-line', hidden: true });
  tablesPanel.hidden = true;
  const omitted = h('p', { class: 'note' }), ignoredOmitted = h('p', { class: 'note' });
  const ignoredPanel = panel('Ignored topics', ignored.node, ignoredOmitted);
  ignoredPanel.hidden = true;
  const act = actor(context, notice, refresh);
  const toggle = button('Pause', act((opened) => (isStopped(opened.now) ? resume : pause)(opened)));
  main.append(crumb('Pipelines', '#/pipelines'),
    head(name, output, toggle, button('Change', act(replace)), button('Delete', act(remove), 'danger')), notice.node, errors, warnings,
    tileRow(tiles), panel('Definition', definition, facts.node), tablesPanel, panel('Positions', positions.node, omitted), ignoredPanel);
  poll(signal, notice, refresh);

  async function refresh() {
    const p = await get(pathOf({ name }), { exact: true, signal });
    tiles.state.set(p.state, p.waiting_for ? `waiting for: ${p.waiting_for}` : '');
    text(toggle, isStopped(p) ? 'Resume' : 'Pause');
    tiles.lag.set(count(p.lag), 'messages still to read');
    tiles.lag.spark.add(p.lag);
    tiles.rows.set(count(p.rows), `to ${p.spec.into}`);
    tiles.rows.spark.add(p.rows);
    text(errors, trouble(p));
    errors.hidden = !errors.textContent;
    facts.update({
      Read: countOrUnknown(p.scanned), Skipped: countOrUnknown(p.skipped), Late: countOrUnknown(p.late),
      Tombstones: count(p.tombstones ?? 0), 'Missing fields': byName(p.missing), 'Missed lookups': byName(p.missed),
      'Dead letters': p.spec.dead_letter_topic ?? 'none', Watermark: p.watermark_ms == null ? 'none' : dateTime(p.watermark_ms),
      Memory: bytes(p.memory_bytes), 'Uncompressed state': bytes(p.state_bytes),
    });
    text(definition, definitionOf(p.spec));
    text(warnings, (p.warnings ?? []).filter((w) => !p.input_changes?.includes(w)).map((w) => `Warning: ${w}`).join('\n'));
    warnings.hidden = !warnings.textContent;
    tables.update((p.tables ?? []).map((t, place) => ({ ...t, place })));
    tablesPanel.hidden = !p.tables?.length;
    output.href = address`#/messages/${p.spec.into}`;
    positions.update(p.positions);
    text(omitted, p.positions_omitted ? `These have the most lag. It also reads ${plural(p.positions_omitted, 'other partition')}.` : '');
    ignored.update(p.ignored ?? []);
    text(ignoredOmitted, p.ignored_omitted ? `It also ignores ${plural(p.ignored_omitted, 'other topic')}.` : '');
    ignoredPanel.hidden = !p.ignored?.length;
    return p;
  }
}

const byName = (counts = {}) => Object.entries(counts).map(([name, n]) => `${name}: ${count(n)}`).join(', ') || 'none';

const statementOf = ({ sql, params = [] }) => [sql, ...params.map((value, i) => `-- $${i + 1} = ${JSON.stringify(value)}`)].join('\n');

const definitionOf = (spec) => (spec.sql ? statementOf(spec) : layOut(spec.query ?? spec.join));

const isStopped = (p) => p.state === 'paused' || p.state === 'failed';

const pathOf = ({ name }) => address`/broker/pipelines/${name}`;

const factsOf = ({ id, spec }) => ({ id, 'The definition': definitionOf(spec), 'The dead-letter topic': spec.dead_letter_topic });

async function pause({ now, unchanged }) {
  return await form({
    title: 'Pause this pipeline?', action: 'Pause the pipeline',
    content: [h('p', {}, 'It keeps its position and open windows. Messages wait in their topics, for as long as retention keeps them.')],
    check: unchanged(factsOf),
    submit: () => call('POST', `${pathOf(now)}/pause`),
  }) && `Pipeline ${now.name} is paused.`;
}

async function resume({ now, unchanged }) {
  const skip = select({}, [['retry', 'Try it again'], ['skip', 'Skip it']]);
  return await form({
    title: 'Resume this pipeline?', action: 'Resume the pipeline',
    content: [h('p', {}, 'It goes on from where it stopped.'), now.can_skip && field('The message that has failed it', skip, now.reason)],
    check: unchanged((p) => ({ ...factsOf(p), 'The state': p.state === 'failed' ? `failed: ${p.reason}` : p.state })),
    submit: () => call('POST', `${pathOf(now)}/resume`, { body: JSON.stringify({ skip_message: skip.value === 'skip' }) }),
  }) && `Pipeline ${now.name} is resumed.`;
}

const isBareSelect = (sql) => /^[\s(]*(select|with)\b/i.test(sql.replace(/--.*|\/\*[^]*?\*\//g, ' '));

async function replace({ now, unchanged }) {
  const { spec } = now, kind = spec.query ? 'query' : 'join';
  const editor = h('textarea', { rows: 12, spellcheck: 'false', autocapitalize: 'off', required: true });
  editor.value = spec.sql ?? layOut(spec[kind]);
  const windows = select({}, [['', spec.sql ? 'Keep them, unless the statement discards them' : 'Keep them'], ['discard', 'Discard them, and build the new ones from the log']]);
  function body() {
    const choice = { open_windows: windows.value || undefined };
    // A CREATE PIPELINE names its own topics, and the old ones would contradict an edit of them.
    if (spec.sql) return JSON.stringify({ ...(isBareSelect(editor.value) ? spec : { params: spec.params }), sql: editor.value, ...choice });
    JSON.parse(editor.value); // The text itself is sent, so that its numbers keep their digits.
    return `{"${kind}":${editor.value},${JSON.stringify({ ...spec, [kind]: undefined, ...choice }).slice(1)}`;
  }
  return await form({
    title: 'Change this pipeline', action: 'Replace the definition',
    content: [h('p', {}, 'It goes on from where it is, and repeats no rows. Its input must stay the same.'),
      field(spec.sql ? 'The statement' : `The ${kind}`, editor), field('Open windows', windows)],
    check: unchanged(factsOf),
    submit: () => call('PUT', pathOf(now), { body: body() }),
  }) && `Pipeline ${now.name} is changed.`;
}

async function remove({ now, unchanged }) {
  const gone = await confirm({
    title: 'Delete this pipeline?', name: now.name, action: 'Delete the pipeline',
    text: 'It stops, and its position and open windows are discarded. The rows that it has written stay in their topic.',
    check: unchanged(factsOf),
    submit: () => call('DELETE', pathOf(now)),
  });
  if (gone) location.hash = '#/pipelines';
  return gone && `Pipeline ${now.name} is deleted.`;
}
