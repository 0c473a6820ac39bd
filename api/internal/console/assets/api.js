// Calls to the server: one function, one kind of error.
//
// Redirects are not followed. The leader is another origin, and a token is only for the origin where it was entered.
// (The browser would drop it anyway, and the page's security policy forbids the call.) The error gives the address of
// the leader's console instead.

import { token, renew } from './session.js';
import { parseExact } from './bytes.js';

// root is the server's address, with the path prefix of any proxy before it.
const root = new URL('..', import.meta.url).href.slice(0, -1);

// How long the server may stay silent. Without a limit, a frozen machine would look alive until TCP gives up.
const readSilenceMs = 8000, writeSilenceMs = 60000;

// Failure is an answer that is not a success, or the lack of one. status 0: there was none.
export class Failure extends Error {
  constructor(status, code, message, fields = {}) {
    super(message);
    Object.assign(this, { status, code, fields });
  }

  // passing tells that the same request may work later.
  get passing() {
    return this.status === 0 || this.status === 429 || this.status > 500;
  }
}

// address is a path with its variables encoded: address`/kv/${ns}/${key}`.
export function address(strings, ...values) {
  return strings.reduce((out, part, i) => out + encodeURIComponent(values[i - 1]) + part);
}

// withQuery adds the parameters that have a value.
export function withQuery(path, query = {}) {
  const pairs = Object.entries(query).filter(([, v]) => v !== undefined && v !== null && v !== '');
  return pairs.length ? `${path}${path.includes('?') ? '&' : '?'}${pairs.map(([k, v]) => `${k}=${encodeURIComponent(v)}`).join('&')}` : path;
}

// Only the leader knows a group's members or how a pipeline is doing, so these reads ask for its answer. Searches and
// queries need only the log, and stay on this node. The status of a push or of tiering always comes from the leader.
const leaderKnows = /^\/(kv\/|broker\/(topics(?!\/.+\/tier$)|groups|pipelines|retention|schemas|queues(?!\/.+\/.+\/push$)))/;
let ownCopy = false; // the leader cannot be asked through this node

// leaderTrouble finds out whether a node in that role gets the leader's answers. It returns the failure, or null.
export async function leaderTrouble(role, silenceMs) {
  const ask = () => get('/broker/topics', { query: { limit: 1, consistency: 'leader' }, silenceMs });
  const failed = role && role !== 'leader' ? await ask().then(() => null, (e) => e) : null;
  ownCopy = failed !== null && (failed.status < 400 || failed.status >= 500);
  return ownCopy ? failed : null;
}

// fromLeader runs reads that a change depends on, for which this node's own copy may be too old.
export async function fromLeader(read) {
  ownCopy = false;
  const answer = await read();
  if (!ownCopy) return answer;
  if ((await leaderTrouble('follower'))?.code === 'redirect_to_leader') throw await elsewhere('POST', {});
  throw new Failure(503, 'no_leader', 'Nothing was changed: this node cannot reach a leader.');
}

// A console is about one cluster, and says so in every call. A group then opens where it is listed, whatever its name,
// and no view mixes one cluster's topic with another's groups, schemas or batch ids.
const routesPath = '/broker/routes';
let own;

// ownCluster is the name of this node's cluster, or null if the server has no routes.
export async function ownCluster({ signal, silenceMs }) {
  if (own === undefined) own = (await get(routesPath, { any: true, signal, silenceMs })).cluster;
  return own;
}

// call sends a request and returns its answer: {status, data, ms}. data is what the JSON says. A refused token is asked
// for again. Options besides query, body, headers and signal:
//   any         an error status is an answer like any other
//   safe        a POST that changes nothing
//   exact       numbers keep all their digits: see parseExact
//   silenceMs   how long the server may send nothing
//   onProgress  gets the lines of progress of a long query
export async function call(method, path, options = {}) {
  if (path !== routesPath) await ownCluster(options);
  for (;;) {
    const used = token(), named = own, started = performance.now();
    const consistency = method === 'GET' && !ownCopy && leaderKnows.test(path) ? 'leader' : null;
    const { response, content } = await send(method, withQuery(path, { consistency, ...options.query }), used, options);
    const ms = performance.now() - started;
    const redirected = response.type === 'opaqueredirect';
    if (consistency && (redirected || response.status === 503)) {
      ownCopy = true;
      continue;
    }
    if (redirected) throw await elsewhere(method, options);
    if (response.status === 401) {
      await renew(used);
      options.signal?.throwIfAborted();
      continue;
    }
    const json = /^application\/(x-nd)?json/.test(response.headers.get('content-type'));
    if (!json && response.status > 501) throw unreachable(method, options); // a proxy speaks for it
    const data = json ? (options.exact ? parseExact : JSON.parse)(content) : content;
    if (data.error === 'unknown_cluster' && named) { // the node has restarted with other settings
      own = undefined;
      if (await ownCluster(options) !== named) continue;
    }
    if (data.error === 'two_clusters') throw await foreign(failure(response, data), options);
    if (own && /^unknown_(group|pipeline|schedule|link|schema)$/.test(data.error)) { // another cluster may have it
      data.message += `; this is the console of cluster ${own}, and the others have their own`;
    }
    if ((!response.ok || data.ok === false) && !options.any) throw failure(response, data);
    return { status: response.status, data, ms };
  }
}

// The newest write of this page. A browser has several connections, so a follower could not tell what a read must see.
// It is soon forgotten, because a server that was restored from a backup refuses numbers that it does not have.
const ownWritesMs = 2000;
let written = null;

async function send(method, path, used, options) {
  const { body, signal, onProgress, safe = method === 'GET', silenceMs = safe ? readSilenceMs : writeSilenceMs } = options;
  const headers = { ...options.headers, 'Ayder-Compat': 'off' }; // or a refusal may have the status 200
  if (used) headers.Authorization = `Bearer ${used}`;
  if (own) headers['Ayder-Cluster'] = own;
  if (safe && written && performance.now() < written.until) headers['Ayder-Min-Batch-Id'] = written.batch;
  if (onProgress) headers.Accept = 'application/x-ndjson';
  signal?.throwIfAborted();
  const request = new AbortController(), abort = () => request.abort();
  let timer;
  const heard = () => {
    clearTimeout(timer);
    timer = setTimeout(abort, silenceMs);
  };
  signal?.addEventListener('abort', abort);
  try {
    heard();
    const response = await fetch(root + path, { method, body, headers, signal: request.signal, redirect: 'manual', cache: 'no-store', credentials: 'omit' });
    const batch = response.headers.get('Ayder-Batch-Id');
    if (!safe && batch) written = { batch, until: performance.now() + ownWritesMs };
    const content = await read(response, heard, onProgress);
    signal?.throwIfAborted();
    return { response, content };
  } catch (e) {
    throw signal?.aborted || e instanceof Failure ? e : unreachable(method, options);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);
  }
}

// read returns a body as text, without the lines of progress before the answer.
async function read(response, heard, onProgress) {
  const reader = response.body?.getReader(), decoder = new TextDecoder();
  let content = '';
  const brokeOff = (e) => { // The last line has the reason, but a browser may drop it.
    throw !response.headers.get('content-type')?.startsWith('text/csv') ? e
      : new Failure(0, 'broke_off', 'The download broke off, so nothing was saved. If it does again, ayder sql shows the reason.');
  };
  for (let piece; reader && !(piece = await reader.read().catch(brokeOff)).done;) {
    heard();
    content += decoder.decode(piece.value, { stream: true });
    for (let line; onProgress && (line = /^\s*(\{"progress":.*)\n/.exec(content));) {
      onProgress(JSON.parse(line[1]).progress);
      content = content.slice(line[0].length);
    }
  }
  if (onProgress && response.ok && !content.trim()) throw new Error('the response was truncated');
  return content;
}

function unreachable(method, { safe = method === 'GET' }) {
  return safe ? new Failure(0, 'unreachable', 'The server cannot be reached.')
    : new Failure(0, 'unanswered', 'The server did not answer. The change may or may not have been made.');
}

// get is call for what is read as JSON.
export async function get(path, options) {
  return (await call('GET', path, options)).data;
}

// post is call for a body of JSON.
export async function post(path, body, options) {
  return (await call('POST', path, { ...options, body: JSON.stringify(body) })).data;
}

// clusterStatus is the cluster as this node sees it.
export const clusterStatus = (options) => get('/metrics_ha', { ...options, headers: { Accept: 'application/json' } });

// failure is what an answer says of itself, in words.
function failure(response, data) {
  const { error = 'error', message = `The server answered ${response.status}.`, ...fields } = typeof data === 'object' ? data : {};
  const said = message[0].toUpperCase() + message.slice(1).replace(/ For an incomplete result.*/, ''); // there is a button for it
  const words = response.status === 403 ? `Permission denied: ${message}. Sign out and use another one.` : said;
  return new Failure(response.status, error, words, fields);
}

// elsewhere is the failure of a request that another node must serve.
async function elsewhere(method, { signal, safe = method === 'GET' }) {
  let leader = null;
  try {
    ({ leader } = await clusterStatus({ signal }));
  } catch (e) {
    if (signal?.aborted) throw e;
  }
  const outcome = safe ? 'This cannot be shown here' : 'Nothing was changed';
  return new Failure(307, 'redirect_to_leader', `${outcome}: this node is not the leader, ${leader?.node_id ?? 'another node'} is.`, { leader });
}

// foreign has the refusal of another cluster's name lead to the same view in that cluster's console.
async function foreign(refusal, { signal }) {
  const [, what, name] = /, but (.+ belongs to cluster (\S+))$/.exec(refusal.message) ?? [];
  const home = name && (await get(routesPath, { query: { check: 1 }, signal })).clusters.find((c) => c.name === name);
  if (!home) return refusal;
  const link = { href: consoleOfCluster(home), label: `Open the console of ${name}` };
  return Object.assign(refusal, { message: `This is the console of cluster ${own}, and the ${what}.`, link });
}

// consoleOfCluster is the address of a cluster's console, or null if that would lead from HTTPS to HTTP.
export function consoleOfCluster({ leader, urls }) {
  const url = [leader, ...urls].find((u) => u?.startsWith('https:') || u?.startsWith(location.protocol));
  return url ? `${url.replace(/\/$/, '')}/console${location.hash}` : null;
}

// consoleOf is the address of a node's console, or null if none is known that keeps to this page's scheme.
export function consoleOf(node) {
  const secure = location.protocol === 'https:';
  const host = secure ? node?.https_addr : node?.http_addr;
  return host ? `${location.protocol}//${host}/console${location.hash}` : null;
}
