// The messages of a topic: live, or a page at a time; all of them, or those that a search finds.

import { h, text } from './dom.js';
import { address } from './api.js';
import { Notice, pause, retry } from './poll.js';
import { button, head, linkButton } from './parts.js';
import { Lines } from './lines.js';
import { Finder } from './finder.js';
import { likelyTopic, useTopic } from './names.js';
import { collect, joined, span, touch, trimmed } from './search.js';
import { download, messageHeadings, messageRow } from './message.js';
import { count, plural } from './format.js';

const liveMessages = 100; // kept on the page while it is live
const liveMs = 500;

export async function show({ main, args, params, signal, say, remember }) {
  const finder = new Finder(args[1] ?? '', args[2] ?? '', params);
  const list = new MessageList(say);
  const top = head(args[1] || 'Messages');
  let named;
  main.append(top, finder.node, ...list.nodes);
  finder.node.addEventListener('submit', (e) => {
    e.preventDefault();
    if (signal.aborted) return; // a field reports its change when it is removed
    const { topic, partition } = finder;
    if (named !== topic.value) nameTopic(top, named = topic.value);
    remember(finder.params(), address`#/messages/${topic.value}` + (partition.value && `/${partition.value}`));
    list.begin(finder.request(), (signal) => finder.start(signal));
  });
  signal.addEventListener('abort', () => list.halt());
  finder.offerSchemas(signal).catch(() => {}); // the search says what is wrong
  if (!args[1]) {
    const likely = await retry(signal, list.notice, () => likelyTopic(signal));
    finder.topic.value ||= likely;
  }
  if (finder.node.checkValidity()) finder.node.requestSubmit();
  else text(list.state, 'Choose a topic.');
}

// nameTopic puts the topic into the view's head, with links to its other pages.
function nameTopic({ children: [heading, actions] }, name) {
  text(heading, name);
  actions.replaceChildren(linkButton('Details', address`#/topics/${name}`), linkButton('Query', address`#/queries/${name}`), linkButton('Produce', address`#/produce/${name}`));
}

class MessageList {
  constructor(say) {
    this.say = say;
    this.notice = new Notice();
    this.leftOut = h('p', { class: 'notice info', hidden: true });
    this.state = h('p', { class: 'summary', id: 'messages-state' });
    this.voice = h('p', { class: 'unseen', role: 'status' }); // the state changes too often to be read out
    this.progress = h('progress', { max: 1, hidden: true, 'aria-label': 'Search progress' });
    this.toggle = button('Go live', () => (this.job ? this.stop() : this.goLive()));
    this.newer = button('Newer', () => this.turn({ order: 'oldest', from: this.page.to }));
    this.older = button('Older', () => this.turn({ order: 'newest', to: this.page.from }));
    this.save = button('Download', () => download(this.request, this.shown()).catch((e) => this.notice.show(e)));
    this.actions = h('div', { class: 'actions', hidden: true }, this.toggle, this.newer, this.older, this.save);
    this.lines = new Lines('Messages', messageHeadings);
    // A message that somebody reads must not move away.
    for (const event of ['focusin', 'click']) this.lines.list.addEventListener(event, () => this.job?.live && this.stop());
    this.nodes = [this.notice.node, this.leftOut, h('div', { class: 'toolbar' }, h('div', { class: 'status' }, this.state, this.progress), this.actions), this.voice, this.lines.node];
  }

  // begin starts a new search; start finds its first page's place.
  begin(request, start) {
    this.request = request;
    this.page = null;
    this.run(async (job) => {
      const place = await this.persist(job, () => start(job.signal));
      this.oldestFirst = place.order === 'oldest';
      await this.load(job, place);
      useTopic(request.topic);
      if (!this.oldestFirst) await this.follow(job);
    });
  }

  goLive() {
    this.begin(this.request, () => ({ order: 'newest' }));
  }

  turn(place) {
    this.run((job) => this.load(job, place));
  }

  // run does one job at a time: a new one ends the one before.
  async run(work) {
    this.halt();
    const stopper = new AbortController();
    const job = this.job = { stopper, signal: stopper.signal };
    this.notice.clear();
    this.draw();
    try {
      await work(job);
    } catch (e) {
      if (!job.signal.aborted) this.notice.show(e);
    }
    if (this.job === job) this.stop();
  }

  halt() {
    this.job?.stopper.abort();
    this.job = null;
  }

  stop() {
    this.halt();
    this.draw();
  }

  persist(job, task) {
    return retry(job.signal, this.notice, task);
  }

  async load(job, place) {
    job.order = place.order;
    const page = await this.persist(job, () => collect(this.request, place, job.signal, (part) => {
      job.slow = true;
      this.draw(part);
    }));
    // A search that finds nothing further keeps what it shows, and knows that it is at the end.
    const nothing = this.page && !job.slow && !page.messages.length && page.topicID === this.page.topicID;
    if (!nothing) this.draw(page);
    else this.draw(place.order === 'newest' ? joined(this.page, page) : joined(page, this.page));
    if (this.request.filter.length) text(this.voice, `${plural(page.messages.length, 'match', 'matches')} found.`);
  }

  // follow adds what comes. If that leaves a gap, as more than a page does, the newest page replaces the old one.
  async follow(job) {
    Object.assign(job, { live: true, slow: false });
    for (this.draw(); ;) {
      await pause(liveMs, job.signal);
      job.signal.throwIfAborted();
      if (document.hidden) continue;
      const fresh = await this.persist(job, async () => {
        try {
          return await collect(this.request, { order: 'newest', from: this.page.to }, job.signal);
        } catch (e) {
          if (e.code === 'unknown_partition') return {}; // made anew, with fewer
          throw e;
        }
      });
      if (fresh.topicID !== this.page.topicID) return this.goLive();
      this.draw(touch(fresh, this.page) ? trimmed(joined(fresh, this.page), liveMessages) : fresh);
    }
  }

  shown() {
    const messages = this.page?.messages ?? [];
    return this.oldestFirst ? messages.toReversed() : messages;
  }

  draw(page = this.page) {
    this.page = page;
    this.lines.update(this.shown(), (m) => `${page.topicID} ${m.partition} ${m.offset}`, (m) => messageRow(m, this.request, this.say));
    this.tell();
  }

  tell() {
    const { job, page } = this;
    const left = page && (job?.order === 'oldest' ? page.newer : page.older);
    this.actions.hidden = !page && !job;
    this.progress.hidden = !job?.slow;
    if (job?.slow) this.progress.value = span(page) / (span(page) + left || 1);
    text(this.toggle, !job ? 'Go live' : job.live ? 'Pause' : 'Stop');
    this.newer.ariaDisabled = !page || !!job?.live;
    this.older.ariaDisabled = !page?.older;
    this.save.ariaDisabled = !page?.messages.length;
    this.state.classList.toggle('live', !!job?.live);
    this.leftOut.hidden = !page?.unavailable;
    if (page?.unavailable) text(this.leftOut, `The tier store could not be read, so this leaves out ${plural(page.unavailable, 'message')}. Search again once it is back.`);
    if (!page) return text(this.state, job ? 'Loading…' : '');
    const n = page.messages.length, filtered = this.request.filter.length > 0;
    if (job?.slow) return text(this.state, `Searching: ${plural(n, 'match', 'matches')} in ${count(span(page))} of ${count(span(page) + left)} messages.`);
    const found = filtered ? `${plural(n, 'match', 'matches')} in ${plural(span(page), 'message')}` : plural(n, 'message');
    const beside = [page.newer && `${count(page.newer)} newer`, page.older && `${count(page.older)} older`].filter(Boolean).join(' and ');
    const rest = beside ? ` ${beside}${filtered ? ' not searched' : ''}.` : filtered ? ' All were searched.' : '';
    const doubt = page.warning && !n ? ` In some or all of them, ${page.warning}.`
      : page.unusable ? ' Some have the wrong type in this field, such as text in place of a number.' : '';
    text(this.state, `${job?.live ? 'Live: ' : ''}${found}${n > 1 ? `, ${this.oldestFirst ? 'oldest' : 'newest'} first` : ''}.${rest}${doubt}`);
  }
}
