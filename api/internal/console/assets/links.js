// A link's page, which the list of runners leads to.

import { field, h, text } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, poll } from './poll.js';
import { confirm, form } from './dialog.js';
import { button, crumb, Facts, head, input, panel } from './parts.js';
import { count, moment } from './format.js';

const stopped = (l) => l.state === 'blocked' || l.state === 'diverged';
const dismissible = (l) => l.warning?.includes('A resume clears this') ?? false;

export function showLink({ main, signal, say }, name) {
  const path = address`/broker/links/${name}`;
  const notice = new Notice(), facts = new Facts();
  let now = {};
  const toggle = button('Pause', () => (toggle.textContent === 'Pause' ? pause(path) : resume(path, now)));
  const dismisser = button('Dismiss warning', () => dismiss(path, now));
  dismisser.hidden = true;
  main.append(crumb('Runners', '#/runners'), head(name, dismisser, toggle, button('Delete', () => remove(path, name, say), 'danger')), notice.node, panel('Link', facts.node));
  poll(signal, notice, async () => {
    now = await get(path, { signal });
    facts.update({
      State: now.reason && now.state !== 'paused' ? `${now.state}: ${now.reason}` : now.state,
      Warning: now.warning ?? 'none',
      From: now.push ?? `${now.pull} on ${now.remote}`, Into: now.push ? `${now.into} on ${now.remote}` : now.into, 'Key prefix': now.key_prefix ?? 'none',
      Lag: count(now.lag), Lost: count(now.lost), 'Last contact': now.last_contact_ms ? moment(now.last_contact_ms) : 'none',
    });
    text(toggle, now.paused || stopped(now) ? 'Resume' : 'Pause');
    dismisser.hidden = !dismissible(now) || now.paused || stopped(now);
  });
}

function pause(path) {
  return form({
    title: 'Pause this link?', action: 'Pause the link', content: [h('p', {}, 'Messages wait in their topic, for as long as its retention keeps them.')],
    async submit() {
      const { remote, push, pull, into, key_prefix } = await get(path);
      return call('PUT', path, { body: JSON.stringify({ remote, push, pull, into, key_prefix, paused: true }) });
    },
  });
}

function dismiss(path, l) {
  return form({
    title: 'Dismiss this warning?', action: 'Dismiss the warning', content: [h('p', {}, l.warning)],
    submit: () => call('POST', `${path}/resume`, { body: '{}' }),
  });
}

function resume(path, l) {
  const offset = input({ type: 'number', min: 0, required: l.state === 'diverged' });
  return form({
    title: 'Resume this link?', action: 'Resume the link',
    content: stopped(l) ? [h('p', {}, l.reason), field('From offset', offset, 'In the source. "ayder link resume" also takes a time.')] : [h('p', {}, `It goes on where it was${dismissible(l) ? ', and its warning is dismissed' : ''}.`)],
    submit: () => call('POST', `${path}/resume`, { body: JSON.stringify(offset.value ? { offset: Number(offset.value) } : {}) }),
  });
}

async function remove(path, name, say) {
  const gone = await confirm({
    title: 'Delete this link?', name, action: 'Delete the link',
    text: 'The messages that it has copied stay. Its topic no longer keeps any for it.', submit: () => call('DELETE', path),
  });
  if (!gone) return;
  location.hash = '#/runners';
  say(`Link ${name} is deleted.`);
}
