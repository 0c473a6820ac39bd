// An editor for queries and joins. Its text is sent unchanged as the body of the API call.

import { h, text, field, select } from './dom.js';
import { address, call } from './api.js';
import { Notice, retry } from './poll.js';
import { form } from './dialog.js';
import { button, nameInput, runButton } from './parts.js';
import { Draft } from './drafts.js';
import { likelyTopic, topicField, useTopic } from './names.js';
import { examples, joinExample } from './examples.js';
import { Results } from './results.js';
import { layOut } from './bytes.js';
import { count } from './format.js';

const timeoutMs = 600000; // the most that the server allows: there is a button to stop
const draft = new Draft('query');

export async function show({ main, args, signal, say, remember }) {
  const notice = new Notice();
  const topic = topicField('Topic', args[1] ?? draft.value?.topic ?? '');
  const choice = select({}, []);
  const editor = h('textarea', { rows: 8, spellcheck: 'false', autocapitalize: 'off', required: true });
  const runner = new Runner(editor, notice, signal);
  const example = field('Example', choice);
  example.classList.add('wide');
  const page = h('form', { class: 'panel', 'aria-label': 'Query' },
    h('div', { class: 'row' }, topic.node, example),
    field('Query or join', editor, ['Ctrl+Enter runs it. See the ', h('a', { href: new URL('../docs/queries', import.meta.url) }, 'guide to queries and joins'), '.']),
    h('div', { class: 'toolbar' }, h('div', { class: 'actions' }, runner.button, button('Keep running', () => keepRunning(editor.value, notice, say))), runner.status));
  page.noValidate = true;
  main.append(h('h1', {}, 'Queries'), page, notice.node, runner.results.node);
  page.addEventListener('submit', (e) => {
    e.preventDefault();
    runner.toggle();
  });
  editor.addEventListener('keydown', (e) => e.key === 'Enter' && (e.ctrlKey || e.metaKey) && page.requestSubmit());
  editor.addEventListener('input', () => {
    draft.set({ topic: topic.control.value, text: editor.value });
    choice.selectedIndex = -1;
  });

  let offered = [], looking;
  const take = () => {
    editor.value = layOut(offered[choice.selectedIndex][1]);
    draft.set(null);
  };
  async function offer() {
    const name = topic.control.value;
    looking?.abort();
    const mine = AbortSignal.any([signal, (looking = new AbortController()).signal]);
    try {
      offered = await retry(mine, notice, () => examples(name, mine));
      useTopic(name);
      remember({}, address`#/queries/${name}`);
      choice.replaceChildren(...offered.map(([label]) => h('option', {}, label)));
      if (draft.value?.topic === name) choice.selectedIndex = -1;
      else take();
      const join = await joinExample(name, mine);
      if (!join || mine.aborted) return;
      const chosen = choice.selectedIndex;
      offered.push(join);
      choice.append(h('option', {}, join[0]));
      choice.selectedIndex = chosen;
    } catch (e) {
      if (!mine.aborted) notice.show(e);
    }
  }
  choice.addEventListener('change', take);
  topic.control.addEventListener('change', offer);
  if (draft.value?.topic === topic.control.value) editor.value = draft.value.text;
  if (!topic.control.value) topic.control.value = await retry(signal, notice, () => likelyTopic(signal));
  if (topic.control.value) await offer();
}

// kindOf tells a query from a join.
function kindOf(request) {
  try {
    return JSON.parse(request)?.left ? 'join' : 'query';
  } catch (e) {
    throw new Error(`This is not JSON: ${e.message}`);
  }
}

class Runner {
  constructor(editor, notice, signal) {
    Object.assign(this, { editor, notice });
    this.button = runButton();
    this.words = h('p', { class: 'summary' });
    this.progress = h('progress', { max: 1, hidden: true, 'aria-label': 'Query progress' });
    this.status = h('div', { class: 'status' }, this.words, this.progress);
    this.results = new Results(signal);
    signal.addEventListener('abort', () => this.running?.abort());
  }

  async toggle() {
    if (this.running) return this.running.abort();
    const { signal } = this.running = new AbortController();
    const onProgress = ({ scanned, total }) => {
      Object.assign(this.progress, { hidden: false, value: scanned / (total || 1) });
      text(this.words, `Read ${count(scanned)} of ${count(total)} messages.`);
    };
    this.notice.clear();
    text(this.button, 'Stop');
    text(this.words, 'Running…');
    try {
      const body = this.editor.value;
      const { data, ms } = await call('POST', `/broker/${kindOf(body)}`,
        { body, query: { timeout_ms: timeoutMs }, safe: true, exact: true, silenceMs: 30000, onProgress, signal });
      this.results.show(data, ms);
    } catch (e) {
      this.results.node.hidden = true;
      if (!signal.aborted) this.notice.show(e);
    }
    this.running = null;
    this.progress.hidden = true;
    text(this.button, 'Run');
    text(this.words, signal.aborted ? 'Stopped.' : '');
  }
}

async function keepRunning(request, notice, say) {
  let kind;
  try {
    kind = kindOf(request);
  } catch (e) {
    return notice.show(e);
  }
  const name = nameInput(), into = topicField('Write rows to the topic');
  const made = await form({
    title: 'Keep it running', action: 'Create the pipeline', content: [field('Name of the pipeline', name), into.node],
    cost: () => ({
      says: [`The server runs this ${kind} over the stored messages and then over every new one, until you delete the pipeline.`,
        'Each row is written once, to partition 0 of the topic, which is created if missing. A window’s row comes when the window closes.'],
    }),
    // The request goes in as text, so that its numbers keep their digits.
    submit: () => call('POST', '/broker/pipelines', { body: `{"name":${JSON.stringify(name.value)},"into":${JSON.stringify(into.control.value)},"${kind}":${request}}` }),
  });
  if (!made) return;
  location.hash = address`#/pipelines/${name.value}`;
  say(`Pipeline ${name.value} is created.`);
}
