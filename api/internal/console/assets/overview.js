// The server at a glance: problems, incoming messages, latency, lagging groups, large topics and nodes.

import { h, Table } from './dom.js';
import { clusterStatus, get } from './api.js';
import { Notice, poll } from './poll.js';
import { link, panel, Tile, tileRow } from './parts.js';
import { columns, worstGroups } from './lag.js';
import { largestTopics } from './names.js';
import { nodeRows, nodeTable } from './nodes.js';
import { showClusters } from './clusters.js';
import { problemsPanel } from './problems.js';
import { HistoryPanel } from './history.js';
import { Rates } from './topics.js';
import { bytes, count, rate } from './format.js';

const listed = 5, summed = 200;

export async function show({ main, signal }) {
  const notice = new Notice();
  const activity = new Activity();
  const nodes = nodeTable();
  const groups = new Table('Groups furthest behind', [columns.group, columns.state, columns.lagAndCourse], (g) => g.group, 'There is no group yet.');
  const topics = new Table('Largest topics', [
    { name: 'Topic', node: (t) => link('messages', t.topic) },
    { name: 'Messages', num: true, text: (t) => count(t.messages) },
    { name: 'Uncompressed size', num: true, text: (t) => bytes(t.bytes) },
  ], (t) => t.id, 'There is no topic yet.');
  main.append(h('h1', {}, 'Overview'), notice.node, problemsPanel(signal), h('section', { class: 'activity', 'aria-label': 'Activity' }, activity.node, activity.memory, activity.backup),
    new HistoryPanel('Latency', signal, h('p', {}, h('a', { href: '#/latency' }, 'More about latency'))).node,
    h('div', { class: 'halves' }, panel('Groups furthest behind', groups.node), panel('Largest topics', topics.node)), panel('Nodes', nodes.node));
  showClusters(main.lastChild, signal);
  poll(signal, notice, async () => {
    const [metrics, status] = await Promise.all([get('/metrics', { query: { totals: 1 }, signal }), clusterStatus({ signal })]);
    nodes.update(nodeRows(status));
    const follows = status.role !== 'leader';
    const [worst, largest] = await Promise.all([worstGroups({ limit: listed }, signal), largestTopics(follows ? summed : listed, signal)]);
    activity.update(metrics, follows && largest);
    groups.update(worst.groups);
    topics.update(largest.slice(0, listed));
  });
}

// Activity is the figures that move, from two scrapes of /metrics.
class Activity {
  constructor() {
    this.tiles = { messages: new Tile('Messages in', true), bytes: new Tile('Bytes in, before compression', true), requests: new Tile('Requests', true), disk: new Tile('Disk') };
    this.memory = h('p', { hidden: true });
    this.backup = h('p', { hidden: true });
    this.meter = this.tiles.disk.node.appendChild(h('meter', { min: 0, max: 1, low: 0.8, high: 0.92, optimum: 0, 'aria-label': 'Disk usage' }));
    this.tiles.disk.node.classList.add('tall');
    this.rates = new Rates();
    this.node = tileRow(this.tiles);
  }

  // A follower's metrics count no messages, so there the growth of the topics stands in.
  update(metrics, topics) {
    const now = read(metrics), at = performance.now();
    const { before, at: then } = this;
    Object.assign(this, { before: now, at });
    const grown = (name) => before && Math.max(0, (now[name] - before[name]) / (at - then) * 1000);
    const moving = (name, perSecond, note) => {
      this.tiles[name].set(perSecond === undefined ? '–' : name === 'bytes' ? `${bytes(perSecond)}/s` : rate(perSecond), note);
      if (perSecond !== undefined) this.tiles[name].spark.add(perSecond);
    };
    if (topics) {
      this.rates.note(topics);
      const total = this.rates.total(), note = topics.length < summed ? 'in all topics' : `in the ${summed} largest topics`;
      moving('messages', total?.came, note);
      moving('bytes', total?.size, note);
    } else {
      moving('messages', grown('messages'), `${count(now.messages)} since the start`);
      moving('bytes', grown('bytes'), `${bytes(now.bytes)} since the start`);
    }
    moving('requests', grown('requests'), `${count(now.connections)} connections to this node`);
    const notes = [now.diskSize && `of ${bytes(now.diskSize)}`, now.compressed && `${bytes(now.original)} compressed to ${bytes(now.compressed)}`,
      now.batches && `new batches compressed to ${Math.round(100 * now.batches / now.batchesOriginal)}%`];
    this.tiles.disk.set(now.diskSize ? `${bytes(now.diskFree)} free` : 'unknown', notes.filter(Boolean).join(' · '));
    this.memory.hidden = !now.held.length;
    this.memory.textContent = `Most of this node's memory is held by: ${now.held.map(([kind, size]) => `${kind} ${bytes(size)}`).join(', ')}.`;
    this.backup.hidden = !now.backupEvery;
    this.backup.textContent = `The backup is ${count(Math.round(now.backupAge))} s old.`;
    this.meter.hidden = !now.diskSize;
    this.meter.value = now.diskSize ? 1 - now.diskFree / now.diskSize : 0;
  }
}

// read takes the figures out of Prometheus' text format.
function read(metrics) {
  const sum = (name) => {
    let total = 0;
    for (const [, value] of metrics.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'gm'))) total += Number(value);
    return total;
  };
  const held = [...metrics.matchAll(/^ayder_memory_held_bytes\{kind="(\w+)"\} (\S+)$/gm)].map(([, kind, size]) => [kind.replaceAll('_', ' '), Number(size)]);
  return {
    held: held.filter(([, size]) => size > 0).sort((a, b) => b[1] - a[1]).slice(0, 3),
    messages: sum('ayder_messages_appended_total'), bytes: sum('ayder_appended_bytes_total'), requests: sum('ayder_http_requests_total'),
    connections: sum('ayder_http_connections'), diskFree: sum('ayder_disk_free_bytes'), diskSize: sum('ayder_disk_size_bytes'),
    backupEvery: sum('ayder_backup_interval_seconds'), backupAge: sum('ayder_backup_age_seconds'),
    compressed: sum('ayder_log_compressed_bytes'), original: sum('ayder_log_compressed_original_bytes'),
    batches: sum('ayder_batch_compressed_bytes_total'), batchesOriginal: sum('ayder_batch_compressed_original_bytes_total'),
  };
}
