// Pipelines: queries and joins that keep running.

import { h, text, Table } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, poll } from './poll.js';
import { confirm } from './dialog.js';
import { button, crumb, Facts, head, link, linkButton, panel, stateBadge, Tile, tileRow } from './parts.js';
import { layOut } from './bytes.js';
import { bytes, count, countOrUnknown, plural, wrongTypes } from './format.js';

const states = { running: 'good', waiting: 'warn', failed: 'bad' };

export async function show(context) {
  return context.args[1] ? showPipeline(context, context.args[1]) : showList(context);
}

// trouble is what has gone wrong with a pipeline, in sentences.
function trouble(p) {
  const first = p.first_skipped ?? p.left_first_skipped ?? p.right_first_skipped;
  return [
    p.reason && `It ${p.state === 'failed' ? 'has failed' : 'waits'}: ${p.reason}.`,
    p.skipped > 0 && `It skipped ${plural(p.skipped, 'message')}${first ? `, first offset ${first.offset} of partition ${first.partition}: ${first.reason}` : ''}.`,
    ...wrongTypes(p),
    p.lost > 0 && `Deleted before it could read them: ${plural(p.lost, 'message')}.`,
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
  ], (p) => p.id, 'There is no pipeline yet. Write a query, and keep it running.');
  main.append(head('Pipelines', linkButton('Write a query', '#/queries')), notice.node, table.node);
  poll(signal, notice, async () => {
    const { pipelines } = await get('/broker/pipelines', { signal });
    table.update(pipelines.sort((a, b) => (b.state === 'failed') - (a.state === 'failed')));
  });
}

async function showPipeline({ main, signal, say }, name) {
  const notice = new Notice();
  const tiles = { state: new Tile('State'), lag: new Tile('Lag', true), rows: new Tile('Rows written', true) };
  const errors = h('p', { class: 'notice info', hidden: true });
  const facts = new Facts(), definition = h('pre'), output = linkButton('Show its rows', '#/messages');
  const positions = new Table('Positions', [
    { name: 'Topic', node: (p) => link('messages', p.topic) },
    { name: 'Partition', num: true, text: (p) => String(p.partition) },
    { name: 'Read up to', num: true, text: (p) => count(p.offset) },
    { name: 'End', num: true, text: (p) => count(p.end) },
  ], (p) => `${p.side} ${p.partition}`, 'It has nothing to read.');
  main.append(crumb('Pipelines', '#/pipelines'), head(name, output, button('Delete', () => remove(name, say), 'danger')), notice.node, errors,
    tileRow(tiles), panel('Definition', definition, facts.node), panel('Positions', positions.node));
  poll(signal, notice, async () => {
    const p = await get(address`/broker/pipelines/${name}`, { exact: true, signal });
    tiles.state.set(p.state);
    tiles.lag.set(count(p.lag), 'messages still to read');
    tiles.lag.spark.add(p.lag);
    tiles.rows.set(count(p.rows), `to ${p.spec.into}`);
    tiles.rows.spark.add(p.rows);
    text(errors, trouble(p));
    errors.hidden = !errors.textContent;
    facts.update({ Read: countOrUnknown(p.scanned), Skipped: countOrUnknown(p.skipped), Late: countOrUnknown(p.late), 'Uncompressed state': bytes(p.state_bytes) });
    text(definition, layOut(p.spec.query ?? p.spec.join));
    output.href = address`#/messages/${p.spec.into}`;
    positions.update(p.positions);
  });
}

async function remove(name, say) {
  const gone = await confirm({
    title: 'Delete this pipeline?', name, action: 'Delete the pipeline',
    text: 'It stops, and its position and open windows are discarded. The rows that it has written stay in their topic.',
    submit: () => call('DELETE', address`/broker/pipelines/${name}`),
  });
  if (!gone) return;
  location.hash = '#/pipelines';
  say(`Pipeline ${name} is deleted.`);
}
