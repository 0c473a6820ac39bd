// The cluster view: the leader, the followers' lag, past leaders, and membership changes.

import { h, field, Table, updating } from './dom.js';
import { clusterStatus, get, post } from './api.js';
import { Notice, poll } from './poll.js';
import { actor } from './actions.js';
import { confirm, form } from './dialog.js';
import { button, Facts, head, input, panel } from './parts.js';
import { isHeard, nodeRows, nodeTable } from './nodes.js';
import { showClusters } from './clusters.js';
import { problemsPanel } from './problems.js';
import { count, dateTime, duration, plural } from './format.js';

export async function show(context) {
  const { main, signal } = context;
  const notice = new Notice();
  const facts = new Facts();
  const act = actor(context, notice, refresh);
  const nodes = nodeTable({ name: 'Priority', num: true, text: (p) => String(p.priority) }, { name: 'Actions', num: true, node: () => actions(act) });
  const changes = new Table('Changes of leader', [
    { name: 'When', text: (c) => dateTime(c.at_ms).slice(0, -4) },
    { name: 'New leader', text: (c) => c.leader },
    { name: 'Before', text: (c) => c.previous ?? 'this node had just started' },
    { name: 'Term', num: true, text: (c) => count(c.term) },
    { name: 'Without a leader', num: true, text: (c) => (c.gap_ms === null ? 'unknown' : `about ${duration(Math.max(100, Math.round(c.gap_ms / 100) * 100))}`) },
  ], (c) => `${c.term} ${c.leader}`, 'This node has not seen a leader yet.');
  const add = button('Add a node', act(addNode), 'primary');
  const hint = h('p', { class: 'hint' }), history = panel('Leader changes since this node started', changes.node);
  add.hidden = history.hidden = true;
  const unerased = h('ul', { class: 'problem', role: 'status' });
  const wipe = button('Erase deleted data', actor(context, notice, undefined, refresh)(() => erase(unerased)));
  const own = panel('This node', facts.node, unerased);
  main.append(head('Cluster', wipe, add), notice.node, problemsPanel(signal), own, panel('Nodes', nodes.node, hint), history);
  showClusters(own, signal);

  async function refresh() {
    const [status, ready] = await Promise.all([clusterStatus({ signal }), get('/ready', { any: true, signal })]);
    add.hidden = history.hidden = isSingle(status);
    hint.textContent = isSingle(status) ? 'This server runs alone. To form a cluster, start it with the cluster settings.'
      : 'Only the leader knows the other nodes’ progress, and each node reports only its own disk. Each name links to that node’s console.';
    facts.update({
      Ready: ready.ready ? 'yes' : `no: ${ready.reason}`, Role: status.role, Version: status.version, Term: count(status.term),
      'Commit index': count(status.commit_index), 'Applied index': count(status.applied_index),
      'A write waits for': status.write_concern === 1 ? 'one disk' : `${status.write_concern} disks`,
    });
    nodes.update(nodeRows(status));
    changes.update(status.leader_changes ?? []);
    return status;
  }
  poll(signal, notice, refresh);
}

const isSingle = (status) => !status.advertise_addr;

// memberFacts are what the dialogs work the majority out from.
const memberFacts = (status) => Object.fromEntries(nodeRows(status).map((p) => [`Node ${p.node_id}`,
  `${p.leader ? 'the leader' : p.voter ? 'a voter' : 'a learner'}${p.lost ? ', without contact' : ''}`]));

function actions(act) {
  let id;
  const about = (dialog) => act(({ now, unchanged }) => {
    const node = nodeRows(now).find((p) => p.node_id === id);
    if (!node) throw new Error(`${id} is no longer in the cluster.`);
    return dialog(node, unchanged(memberFacts));
  });
  const named = (label, dialog, kind) => button([label, h('span', { class: 'unseen' })], about(dialog), kind);
  const lead = named('Make leader', transfer, 'small'), vote = named('Promote', promote, 'small'), out = named('Remove', remove, 'small danger');
  return updating(h('span', { class: 'actions' }, lead, vote, out), (p) => {
    id = p.node_id;
    for (const b of [lead, vote, out]) b.lastChild.textContent = ` ${p.node_id}`;
    lead.hidden = p.leader || !p.voter;
    vote.hidden = p.voter;
    out.hidden = isSingle(p.status);
  });
}

// quorum says what a cluster of these voters can bear.
function quorum(voters, status) {
  const majority = Math.floor(voters.length / 2) + 1, spare = voters.length - majority;
  const up = voters.filter(isHeard).length;
  const warning = status.role === 'leader' && up < majority ? ` Only ${up} of them can be reached now, so writes would stop.` : '';
  return `The cluster will have ${plural(voters.length, 'voter')}. A write needs ${majority}, so ${spare ? plural(spare, 'node') : 'no node'} may fail.${warning}`;
}

const votersBesides = (p) => p.status.peers.filter((other) => other.voter && other.node_id !== p.node_id);

// erase lists what it had to keep in unerased.
async function erase(unerased) {
  const done = await form({
    title: 'Erase deleted data from this node’s files?', action: 'Erase',
    cost: () => ({
      says: ['Every segment that holds deleted data is rewritten, which can take minutes. Nothing that can still be read is touched.',
        'Other nodes and backups keep their copies. Tiered files that are an archive stay, and are listed.'],
    }),
    submit: () => post('/admin/erase', {}, { onProgress() {} }),
  });
  if (!done) return undefined;
  unerased.replaceChildren(...done.kept.map((k) => h('li', {}, `Not erased: ${k.kind} ${k.name}: ${k.reason}.`)));
  return done.complete ? 'Nothing that was deleted is left in this node’s files.' : 'Some deleted data could not be erased.';
}

async function transfer(p, check) {
  const preferred = votersBesides(p).filter((other) => other.priority > p.priority).map((other) => other.node_id);
  const done = await form({
    title: `Make ${p.node_id} the leader?`, action: 'Transfer leadership',
    cost: () => ({
      says: ['Writes pause for a moment while it catches up and takes over. Nothing durable is lost, but rocket topics start empty.',
        preferred.length > 0 && `A node of higher priority (${preferred.join(', ')}) may take leadership back later.`],
    }),
    check, submit: () => post('/ha/transfer', { node_id: p.node_id }),
  });
  return done && `${done.leader} leads now.`;
}

async function promote(p, check) {
  const done = await form({
    title: `Give ${p.node_id} a vote?`, action: 'Promote',
    cost: () => ({ says: [quorum([...votersBesides(p), p], p.status), 'The leader refuses until the node has caught up.'] }),
    check, submit: () => post('/ha/membership/promote', { node_id: p.node_id }),
  });
  return done && `${p.node_id} has a vote now.`;
}

async function remove(p, check) {
  const done = await confirm({
    title: `Remove ${p.node_id}?`, name: p.node_id, action: 'Remove the node',
    text: `It gets no more messages and refuses its clients. ${p.voter ? quorum(votersBesides(p), p.status) : 'It has no vote, so the majority stays the same.'}`
      + (p.leader ? ' Another node takes over as leader, so rocket topics start empty.' : ''),
    check, submit: () => post('/ha/membership/remove', { node_id: p.node_id }),
  });
  return done && `${p.node_id} is removed.`;
}

async function addNode({ unchanged }) {
  const id = input({ required: true }), raft = input({ required: true, placeholder: 'host:port' }), http = input({ placeholder: 'host:port' });
  const priority = h('input', { type: 'number', value: 0, required: true });
  const done = await form({
    title: 'Add a node', action: 'Add',
    content: [field('Node id', id), field('Address for the other nodes', raft), field('Address for clients', http), field('Priority', priority, 'The highest is preferred as leader.')],
    cost: () => ({ says: ['Start the node first, with an empty directory and a certificate of this cluster. It joins as a learner: it receives the whole log, and has no vote until you promote it.'] }),
    check: unchanged(memberFacts),
    submit: () => post('/ha/membership/add', { node_id: id.value, advertise_addr: raft.value, http_addr: http.value || undefined, priority: Number(priority.value) }),
  });
  return done && `${id.value} is added as a learner.`;
}
