// An editor for SQL: queries, and statements that create or drop a pipeline.

import { h, text, field } from './dom.js';
import { address, call } from './api.js';
import { Notice, retry } from './poll.js';
import { likelyTopic, useTopic } from './names.js';
import { SQLResult } from './sqlresult.js';
import { button, runButton } from './parts.js';
import { Draft } from './drafts.js';
import { save } from './message.js';
import { count } from './format.js';

const timeoutMs = 600000; // the most that the server allows: there is a button to stop
const shownBytes = 8 << 20; // of rows; a download has them all
// It matches only statements that change nothing. One that it misses, as behind a nested comment, counts as a change.
const beginsAsQuery = /^([\s(]|--[^\r\n]*[\r\n]|\/\*[^*]*[^*/]\*\/)*(select|with)\b/i;
const draft = new Draft('sql');

export async function show({ main, args, params, signal, say, remember }) {
  const editor = h('textarea', { rows: 8, spellcheck: 'false', autocapitalize: 'off' });
  const runner = new Runner(editor, signal, say);
  const page = h('form', { class: 'panel', 'aria-label': 'SQL' },
    field('Statement', editor, ['Ctrl+Enter or Cmd+Enter runs a SELECT, a CREATE PIPELINE or a DROP PIPELINE. See the ',
      h('a', { href: new URL('../docs/queries', import.meta.url) }, 'guide to queries'), '.']),
    h('div', { class: 'toolbar' }, h('div', { class: 'actions' }, runner.button), runner.status));
  main.append(h('h1', {}, 'SQL'), page, runner.notice.node, runner.result.node);
  page.addEventListener('submit', (e) => {
    e.preventDefault();
    if (runner.running) runner.running.abort();
    else runner.run();
  });
  editor.addEventListener('keydown', (e) => {
    if (e.key !== 'Enter' || !(e.ctrlKey || e.metaKey)) return;
    e.preventDefault();
    if (!e.repeat) runner.run();
  });

  let topic = args[1] || draft.value?.topic;
  editor.addEventListener('input', () => {
    draft.set({ topic, text: editor.value });
    if (location.hash.includes('?')) remember({}); // or a reload would bring the current rows back
    editor.ariaInvalid = null;
  });
  if (args[1] && params.rows === 'current') {
    useTopic(topic);
    editor.value = `SELECT _key, _time, *\nFROM "${topic.replaceAll('"', '""')}"\nLIMIT 1000`;
    await runner.run();
    return;
  }
  if (draft.value && draft.value.topic === topic) {
    editor.value = draft.value.text;
    return;
  }
  topic ||= await retry(signal, runner.notice, () => likelyTopic(signal));
  if (topic) useTopic(topic);
  editor.value ||= firstStatement(topic);
}

const firstStatement = (topic) => (topic ? `SELECT _time, _key, *\nFROM "${topic}"\nLIMIT 100`
  : '-- There is no topic yet. Produce a message first.\nSELECT *\nFROM my_topic\nLIMIT 100');

// pointAt puts the cursor at a place as the server counts it, in characters, and selects the word there.
function pointAt(editor, { line, column }) {
  const lines = editor.value.split('\n');
  const before = [...lines.slice(0, line - 1), [...lines[line - 1]].slice(0, column - 1).join('')].join('\n');
  const [word] = /^("[^"\n]*"|[\p{L}\p{N}_$]+|\S?)/u.exec(editor.value.slice(before.length));
  editor.blur(); // The cursor is scrolled into view only when the focus arrives.
  editor.setSelectionRange(before.length, before.length);
  editor.focus();
  editor.setSelectionRange(before.length, before.length + word.length);
  editor.ariaInvalid = 'true';
}

class Runner {
  constructor(editor, signal, say) {
    Object.assign(this, { editor, say });
    this.notice = new Notice();
    this.button = runButton();
    this.words = h('p', { class: 'summary' });
    this.progress = h('progress', { max: 1, hidden: true, 'aria-label': 'Query progress' });
    this.spoken = h('p', { class: 'unseen', role: 'status' }); // the outcome, without the progress before it
    this.status = h('div', { class: 'status' }, this.words, this.progress, this.spoken);
    this.result = new SQLResult();
    signal.addEventListener('abort', () => this.running?.abort());
  }

  // run accepts totals that lack messages only if the user has asked for them.
  run(partial = false) {
    const sql = this.editor.value, safe = beginsAsQuery.test(sql);
    const onProgress = ({ scanned, total }) => {
      Object.assign(this.progress, { hidden: false, value: scanned / (total || 1) });
      text(this.words, `Read ${count(scanned)} of ${count(total)} messages.`);
    };
    return this.work(sql, safe ? 'Stopped.' : 'Stopped waiting. The change may or may not have been made.', async (signal) => {
      this.result.clear();
      const { data, ms } = await send(sql, { partial, max_bytes: shownBytes }, { safe, exact: true, silenceMs: safe ? 30000 : undefined, onProgress, signal });
      if (data.rows) return text(this.spoken, this.result.show(data, ms, () => this.download(sql, partial && data.truncated)));
      if (data.id === undefined) return this.say(`Pipeline ${data.name} ${data.deleted ? 'is deleted' : 'does not exist'}.`);
      location.hash = address`#/pipelines/${data.name}`;
      return this.say(`Pipeline ${data.name} is ${data.revision ? 'changed' : 'created'}.`);
    });
  }

  // download has the server write the CSV, in which no text can become a formula. It refuses a truncated result,
  // unless the user has asked for one.
  download(sql, partial) {
    return this.work(sql, 'Stopped.', async (signal) => {
      const { data } = await send(sql, { format: 'spreadsheet', partial }, { safe: true, silenceMs: timeoutMs + 30000, signal });
      save(new Blob(['\ufeff', data], { type: 'text/csv' }), partial ? 'result-truncated.csv' : 'result.csv'); // reading took the mark off
    });
  }

  // work does one task at a time, which the button can stop.
  async work(sql, stopped, task) {
    if (this.running) return;
    const { signal } = this.running = new AbortController();
    this.notice.clear();
    this.editor.ariaInvalid = null;
    text(this.button, 'Stop');
    text(this.words, 'Running…');
    text(this.spoken, '');
    try {
      await task(signal);
    } catch (e) {
      if (!signal.aborted) this.notice.show(e);
      else text(this.spoken, stopped);
      if (e.code === 'truncated_result') this.notice.node.append(' ', button('Show the incomplete result', () => this.run(true)));
      if (e.fields?.line && this.editor.value === sql) pointAt(this.editor, e.fields);
    }
    this.running = null;
    this.progress.hidden = true;
    text(this.button, 'Run');
    text(this.words, signal.aborted ? stopped : '');
  }
}

const send = (sql, query, options) => call('POST', '/broker/sql', { ...options, body: JSON.stringify({ sql }), query: { ...query, timeout_ms: timeoutMs } });
