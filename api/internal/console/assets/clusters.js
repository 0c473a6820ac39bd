// All clusters of a server with routes, each with a link to its console.

import { h, text, Table, updating } from './dom.js';
import { consoleOfCluster, get, ownCluster } from './api.js';
import { Notice, poll } from './poll.js';
import { panel, stateBadge } from './parts.js';

const kinds = { ok: 'good', changing: 'warn', 'routes differ': 'bad', 'no leader': 'bad', unreachable: 'bad' };

// showClusters puts a panel before another. It polls by itself, so that a cluster that hangs delays nothing else.
export function showClusters(next, signal) {
  const notice = new Notice(), reasons = h('p', { class: 'problem' });
  const table = new Table('All clusters', [
    { name: 'Cluster', node: name },
    { name: 'Prefixes', text: (c) => c.prefixes.map((prefix) => prefix || 'all other names').join(', ') },
    { name: 'State', node: () => stateBadge(kinds) },
    { name: 'Leader', text: (c) => c.leader ?? 'unknown' },
  ], (c) => c.name);
  const node = panel('All clusters', notice.node, table.node, reasons,
    h('p', { class: 'hint' }, 'Everything else in this console is about this cluster alone. Each name links to that cluster’s console.'));
  poll(signal, notice, async () => {
    if (!await ownCluster({ signal })) return;
    if (!node.isConnected) next.before(node);
    const { cluster, clusters, routes } = await get('/broker/routes', { query: { check: 1 }, signal });
    table.update(clusters.map((c) => ({
      ...c, self: c.name === cluster, state: c.state.replace('_', ' '), prefixes: routes.filter((r) => r.cluster === c.name).map((r) => r.prefix),
    })));
    text(reasons, clusters.filter((c) => c.reason).map((c) => `Cluster ${c.name}: ${c.reason}.`).join(' '));
  });
}

function name(cluster) {
  if (cluster.self) return h('span', {}, `${cluster.name} (this cluster)`);
  const link = h('a', {}, cluster.name);
  return updating(link, (now) => {
    const href = consoleOfCluster(now);
    if (href) link.href = href;
  });
}
