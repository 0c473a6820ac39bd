// Choosing a topic among thousands.

import { h, field } from './dom.js';
import { get } from './api.js';
import { nameInput } from './parts.js';

let fields = 0, lastTopic = '';

// topicField is {control, node}: an input that suggests names. A token that may not list them types.
export function topicField(label, value = '') {
  const names = h('datalist', { id: `topics-${++fields}` });
  const control = nameInput({ list: names.id, value });
  let asking;
  async function suggest(search) {
    asking?.abort();
    const { signal } = asking = new AbortController();
    try {
      const { topics } = await get('/broker/topics', { query: { search, limit: 30 }, signal });
      names.replaceChildren(...topics.map((t) => h('option', { value: t.topic })));
    } catch {
      // the list stays as it is
    }
  }
  control.addEventListener('focus', () => suggest(''));
  control.addEventListener('input', () => suggest(control.value));
  const node = field(label, control);
  node.append(names);
  return { control, node };
}

// largestTopics are those with the most messages.
export async function largestTopics(limit, signal) {
  return (await get('/broker/topics', { query: { sort: '-messages', limit }, signal })).topics;
}

// likelyTopic is the one that was looked at last, else the largest; '' if there is none.
export async function likelyTopic(signal) {
  return lastTopic || ((await largestTopics(1, signal))[0]?.topic ?? '');
}

export function useTopic(name) {
  lastTopic = name;
}
