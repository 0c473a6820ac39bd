// The server at a glance: incoming messages, lagging groups, large topics and nodes.

import { h, Table } from './dom.js';
import { clusterStatus, get } from './api.js';
import { Notice, poll } from './poll.js';
import { link, panel, Tile, tileRow } from './parts.js';
import { columns, worstGroups } from './lag.js';
import { largestTopics } from './names.js';
import { nodeRows, nodeTable } from './nodes.js';
import { bytes, count, rate } from './format.js';

const listed = 5;

export async function show({ main, signal }) {
  const notice = new Notice();
  const activity = new Activity();
  const nodes = nodeTable();
  const groups = new Table('Groups furthest behind', [columns.group, columns.state, columns.lagAndCourse], (g) => g.group, 'There is no group yet.');
  const topics = new Table('Largest topics', [
    { name: 'Topic', node: (t) => link('topics', t.topic) },
    { name: 'Messages', num: true, text: (t) => count(t.messages) },
    { name: 'Size', num: true, text: (t) => bytes(t.bytes) },
  ], (t) => t.id, 'There is no topic yet.');
  main.append(h('h1', {}, 'Overview'), notice.node, h('section', { 'aria-label': 'Activity' }, activity.node),
    h('div', { class: 'halves' }, panel('Groups furthest behind', groups.node), panel('Largest topics', topics.node)), panel('Nodes', nodes.node));
  poll(signal, notice, () => Promise.all([
    get('/metrics', { query: { totals: 1 }, signal }).then((metrics) => activity.update(metrics)),
    clusterStatus({ signal }).then((status) => nodes.update(nodeRows(status))),
    worstGroups({ limit: listed }, signal).then((worst) => groups.update(worst.groups)),
    largestTopics(listed, signal).then((largest) => topics.update(largest)),
  ]));
}

// Activity is the figures that move, from two scrapes of /metrics.
class Activity {
  constructor() {
    this.tiles = { messages: new Tile('Messages in', true), bytes: new Tile('Bytes in', true), requests: new Tile('Requests', true), disk: new Tile('Disk') };
    this.meter = this.tiles.disk.node.appendChild(h('meter', { min: 0, max: 1, low: 0.8, high: 0.92, optimum: 0, 'aria-label': 'Disk usage' }));
    this.tiles.disk.node.classList.add('tall');
    this.node = tileRow(this.tiles);
  }

  update(metrics) {
    const now = read(metrics), at = performance.now();
    const { before, at: then } = this;
    Object.assign(this, { before: now, at });
    const moving = (name, format, note) => {
      const perSecond = before && Math.max(0, (now[name] - before[name]) / (at - then) * 1000);
      this.tiles[name].set(before ? format(perSecond) : '–', note);
      if (before) this.tiles[name].spark.add(perSecond);
    };
    moving('messages', rate, `${count(now.messages)} since the start`);
    moving('bytes', (n) => `${bytes(n)}/s`, `${bytes(now.bytes)} since the start`);
    moving('requests', rate, `${count(now.connections)} connections`);
    this.tiles.disk.set(now.diskSize ? `${bytes(now.diskFree)} free` : 'unknown', now.diskSize ? `of ${bytes(now.diskSize)}` : '');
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
  return {
    messages: sum('ayder_messages_appended_total'), bytes: sum('ayder_appended_bytes_total'), requests: sum('ayder_http_requests_total'),
    connections: sum('ayder_http_connections'), diskFree: sum('ayder_disk_free_bytes'), diskSize: sum('ayder_disk_size_bytes'),
  };
}
