// The nodes of a cluster as this one sees them. What it cannot know is "unknown", never a stale number.

import { h, badge, Table, updating } from './dom.js';
import { consoleOf } from './api.js';
import { bytes, count, duration } from './format.js';

const silentMs = 5000; // after which a node's last word no longer says where it is

// isHeard tells that a node has answered lately.
export const isHeard = (p) => p.self || (p.connected && p.last_contact_ms !== null && p.last_contact_ms < silentMs);

// nodeRows are the peers of a status. Only the leader hears how far the others are, and each node knows only its own disk.
export function nodeRows(status) {
  const leads = status.role === 'leader';
  return status.peers.map((p) => ({
    ...p, status, lost: !isHeard(p) && (leads || p.leader),
    known: p.self ? status.fresh_quorum : p.progress_known && isHeard(p),
  }));
}

export function nodeTable(...more) {
  return new Table('Nodes', [
    { name: 'Node', node: nodeName },
    { name: 'Role', node: role },
    { name: 'Entries behind', num: true, text: (p) => (p.leader ? '–' : p.known ? count(p.lag) : 'unknown') },
    { name: 'Heard from', text: heard },
    { name: 'Disk', text: disk },
    ...more,
  ], (p) => p.node_id);
}

function nodeName(peer) {
  const link = peer.self ? null : consoleOf(peer);
  return h('span', {}, link ? h('a', { href: link }, peer.node_id) : peer.node_id, peer.self ? ' (this node)' : '');
}

function role() {
  const node = h('span');
  let shown = '';
  return updating(node, (p) => {
    const now = p.self ? p.status.role : p.leader ? 'leader' : p.voter ? 'follower' : 'learner';
    if (shown === now + p.lost) return;
    shown = now + p.lost;
    node.replaceChildren(badge(now === 'leader' ? 'good' : 'plain', now), p.lost ? badge('bad', 'no contact') : '');
  });
}

function heard(p) {
  if (p.self) return 'here';
  if (p.status.role !== 'leader' && !p.leader) return 'unknown'; // followers do not talk to each other
  return p.last_contact_ms === null ? 'never' : `${duration(p.last_contact_ms)} ago`;
}

function disk({ self, status }) {
  if (self && status.damaged_segments) return `damaged segments: ${status.damaged_segments}`;
  if (!self || !status.disk_size_bytes) return 'unknown';
  return status.disk_full ? 'full' : `${bytes(status.disk_free_bytes)} free`;
}
