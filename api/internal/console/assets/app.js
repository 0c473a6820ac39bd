// The frame of the console: which view is shown, what the node says of itself, the theme, signing out.
//
// A view is a module with a function show({main, args, rawArgs, params, signal, say, remember}). It builds its page in main once
// and keeps it up to date until signal is aborted, which happens when another view is chosen. The address is
// #/view/argument…?parameters.

import { h, text, visible } from './dom.js';
import { clusterStatus, consoleOf, get, leaderTrouble, ownCluster, withQuery } from './api.js';
import { Notice, poll, words } from './poll.js';
import { devToken } from './settings.js';
import * as session from './session.js';
import * as overview from './overview.js';
import * as messages from './messages.js';
import * as topics from './topics.js';
import * as groups from './groups.js';
import * as queues from './queues.js';
import * as produce from './produce.js';
import * as sql from './sql.js';
import * as queries from './queries.js';
import * as pipelines from './pipelines.js';
import * as runners from './runners.js';
import * as schemas from './schemas.js';
import * as streams from './streams.js';
import * as kv from './kv.js';
import * as cluster from './cluster.js';
import * as latency from './latency.js';

const views = [
  ['', 'Overview', overview], ['messages', 'Messages', messages], ['topics', 'Topics', topics], ['groups', 'Groups', groups],
  ['queues', 'Queues', queues], ['produce', 'Produce', produce], ['sql', 'SQL', sql], ['queries', 'Queries', queries],
  ['pipelines', 'Pipelines', pipelines], ['runners', 'Runners', runners], ['schemas', 'Schemas', schemas], ['streams', 'Streams', streams],
  ['kv', 'Keys', kv], ['cluster', 'Cluster', cluster], ['latency', 'Latency', latency],
];

const main = document.getElementById('main');
const news = document.getElementById('news');
const menu = document.getElementById('menu');
const nav = document.getElementById('nav');
let current = new AbortController();
let fading;

// say tells news, on the screen for a while and by voice.
function say(message) {
  clearTimeout(fading);
  news.textContent = visible(message);
  fading = setTimeout(() => { news.textContent = ''; }, 8000);
}

function route() {
  const [path, query] = location.hash.replace(/^#\/?/, '').replace(/^tail\b/, 'messages').split('?'); // old bookmarks say tail
  const rawArgs = path.split('/'), args = rawArgs.map(decode);
  return { view: views.find(([name]) => name === args[0]) ?? views[0], args, rawArgs, params: Object.fromEntries(new URLSearchParams(query)) };
}

// remember puts a view's state into the address, without showing the view anew.
function remember(params, path = location.hash.split('?')[0]) {
  history.replaceState(null, '', withQuery(path, params));
}

function decode(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

// show goes to the view of the address. Whoever came by a link inside finds the focus on the new heading.
async function show(arriving) {
  current.abort();
  const { signal } = current = new AbortController();
  const { view: [name, title, view], args, rawArgs, params } = route();
  document.title = visible(`${[...args.slice(1).filter(Boolean), title].join(' · ')} – Ayder`);
  for (const link of nav.querySelectorAll('a')) {
    if (link.dataset.view === name) link.setAttribute('aria-current', 'page');
    else link.removeAttribute('aria-current');
  }
  openMenu(false);
  for (const dialog of document.querySelectorAll('dialog:not(.sign-in)')) dialog.close();
  main.replaceChildren();
  main.dataset.view = name || 'overview';
  try {
    const showing = view.show({ main, args, rawArgs, params, signal, say, remember });
    if (!arriving) headline();
    await showing;
  } catch (e) {
    if (signal.aborted) return;
    const notice = new Notice();
    if (!main.querySelector('h1')) main.append(h('h1', { tabindex: -1 }, title));
    main.append(notice.node);
    notice.show(e);
  }
}

function headline() {
  const heading = main.querySelector('h1');
  heading?.setAttribute('tabindex', '-1');
  heading?.focus();
  scrollTo(0, 0);
}

function openMenu(open) {
  menu.setAttribute('aria-expanded', String(open));
  nav.classList.toggle('open', open);
}

// watchNode keeps the line in the bar, and a warning while the views cannot show what the leader knows.
function watchNode() {
  const line = document.getElementById('node');
  const dot = h('span', { class: 'dot', 'aria-hidden': 'true' });
  const said = h('span');
  const leader = h('p', { class: 'notice info', hidden: true });
  let trouble = null;
  line.append(dot, said);
  main.before(leader);
  const notice = { clear() {}, show: () => condition('bad', 'not reachable') };
  function condition(kind, says) {
    line.className = `node ${kind}`;
    document.body.classList.toggle('lost', says === 'not reachable');
    text(said, says);
  }
  poll(new AbortController().signal, notice, async () => {
    const options = { any: true, silenceMs: 4000 };
    const ready = await get('/ready', options);
    const { node_id, role } = await clusterStatus(options);
    const name = node_id === 'single' ? 'single node' : [node_id, role].filter(Boolean).join(', ');
    const own = await ownCluster(options);
    condition(ready.ready ? 'good' : 'bad', [own && `cluster ${own}`, name, ready.ready ? 'ready' : ready.reason].filter(Boolean).join(' · '));
    trouble = await leaderTrouble(role, options.silenceMs);
    showLeader();
  }, 3000);
  addEventListener('hashchange', showLeader);

  // showLeader has the link lead to the view that is open here.
  function showLeader() {
    leader.hidden = !trouble;
    if (!trouble) return;
    const { code, fields } = trouble;
    const message = code === 'redirect_to_leader'
      ? 'This node does not forward requests, so it shows its own copy of the data. Make changes on the leader, which also knows the state of members and pipelines.'
      : 'This node cannot reach a leader. It shows its own copy of the data, which may be out of date, and nothing can be changed here.';
    const key = message + consoleOf(fields.leader);
    if (leader.dataset.key !== key) leader.replaceChildren(...words({ code, fields, message }));
    leader.dataset.key = key;
  }
}

function watchTheme() {
  const button = document.getElementById('theme');
  const root = document.documentElement;
  const name = () => root.dataset.theme ?? 'system';
  const label = () => button.replaceChildren(h('div', {}, 'Theme', h('span', {}, `: ${name()}`)));
  button.addEventListener('click', () => {
    const next = { system: 'light', light: 'dark', dark: 'system' }[name()];
    if (next === 'system') {
      delete root.dataset.theme;
      localStorage.removeItem('ayder.theme');
    } else {
      root.dataset.theme = next;
      localStorage.setItem('ayder.theme', next);
    }
    label();
  });
  label();
}

nav.append(h('ul', {}, views.map(([name, title]) => h('li', {}, h('a', { href: `#/${name}`, 'data-view': name }, title)))),
  h('p', { class: 'aside' }, h('a', { href: new URL('../docs', import.meta.url) }, 'Documentation')));
menu.addEventListener('click', () => openMenu(menu.getAttribute('aria-expanded') !== 'true'));
nav.addEventListener('keydown', (e) => {
  if (e.key === 'Escape' && nav.classList.contains('open')) {
    openMenu(false);
    menu.focus();
  }
});
document.getElementById('skip').addEventListener('click', (e) => {
  e.preventDefault();
  main.focus();
});
document.getElementById('sign-out').addEventListener('click', () => {
  session.forget();
  location.reload();
});
document.getElementById('sign-out').hidden = session.token() === devToken && devToken !== '';
addEventListener('hashchange', () => show(false));
watchTheme();
if (!session.token()) await session.ask();
watchNode();
show(true);
