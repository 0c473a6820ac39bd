// A link's page, which the list of runners leads to.

import { field, h, text } from './dom.js';
import { address, call, get } from './api.js';
import { Notice, poll } from './poll.js';
import { actor } from './actions.js';
import { confirm, form } from './dialog.js';
import { button, crumb, Facts, head, input, panel } from './parts.js';
import { count, moment } from './format.js';

const stopped = (l) => l.state === 'blocked' || l.state === 'diverged';
const isHeld = (l) => l.paused || stopped(l);
const dismissible = (l) => l.warning?.includes('A resume clears this') ?? false;
const pathOf = ({ name }) => address`/broker/links/${name}`;
const endsOf = (l) => ({ From: l.push ?? `${l.pull} on ${l.remote}`, Into: l.push ? `${l.into} on ${l.remote}` : l.into, 'Key prefix': l.key_prefix ?? 'none' });

// A resume ends a pause, a stop and a lasting warning, all at once. So it must find the ones that were shown.
const resumedFacts = (l) => ({
  ...endsOf(l), 'The state': stopped(l) ? `${l.state}: ${l.reason}` : l.paused ? 'paused' : 'not paused', 'The warning': dismissible(l) ? l.warning : undefined,
});

export function showLink(context, name) {
  const { main, signal } = context;
  const notice = new Notice({ ofOneThing: true }), facts = new Facts(), act = actor(context, notice, refresh);
  const toggle = button('Pause', act((opened) => (isHeld(opened.now) ? resume : pause)(opened)));
  const dismisser = button('Dismiss warning', act((opened) => (isHeld(opened.now) ? resume : dismiss)(opened)));
  dismisser.hidden = true;
  main.append(crumb('Runners', '#/runners'), head(name, dismisser, toggle, button('Delete', act(remove), 'danger')), notice.node, panel('Link', facts.node));
  poll(signal, notice, refresh);

  async function refresh() {
    const now = await get(pathOf({ name }), { signal });
    facts.update({
      State: now.reason && now.state !== 'paused' ? `${now.state}: ${now.reason}` : now.state, Warning: now.warning ?? 'none', ...endsOf(now),
      Lag: count(now.lag), Lost: count(now.lost), 'Last contact': now.last_contact_ms ? moment(now.last_contact_ms) : 'none',
    });
    text(toggle, isHeld(now) ? 'Resume' : 'Pause');
    dismisser.hidden = !dismissible(now) || isHeld(now);
    return now;
  }
}

async function pause({ now, unchanged }) {
  const { remote, push, pull, into, key_prefix } = now;
  return await form({
    title: 'Pause this link?', action: 'Pause the link', content: [h('p', {}, 'Messages wait in their topic, for as long as its retention keeps them.')],
    check: unchanged(endsOf),
    submit: () => call('PUT', pathOf(now), { body: JSON.stringify({ remote, push, pull, into, key_prefix, paused: true }) }),
  }) && `Link ${now.name} is paused.`;
}

async function dismiss({ now, unchanged }) {
  return await form({
    title: 'Dismiss this warning?', action: 'Dismiss the warning', content: [h('p', {}, now.warning)],
    check: unchanged(resumedFacts),
    submit: () => call('POST', `${pathOf(now)}/resume`, { body: '{}' }),
  }) && 'The warning is dismissed.';
}

async function resume({ now: l, unchanged }) {
  const offset = input({ type: 'number', min: 0, required: l.state === 'diverged' });
  return await form({
    title: 'Resume this link?', action: 'Resume the link',
    content: stopped(l) ? [h('p', {}, l.reason), field('From offset', offset, 'In the source. "ayder link resume" also takes a time.')] : [h('p', {}, `It goes on where it was${dismissible(l) ? ', and its warning is dismissed' : ''}.`)],
    check: unchanged(resumedFacts),
    submit: () => call('POST', `${pathOf(l)}/resume`, { body: JSON.stringify(offset.value ? { offset: Number(offset.value) } : {}) }),
  }) && `Link ${l.name} is resumed.`;
}

async function remove({ now, unchanged }) {
  const gone = await confirm({
    title: 'Delete this link?', name: now.name, action: 'Delete the link', text: 'The messages that it has copied stay. Its topic no longer keeps any for it.',
    check: unchanged(endsOf),
    submit: () => call('DELETE', pathOf(now)),
  });
  if (gone) location.hash = '#/runners';
  return gone && `Link ${now.name} is deleted.`;
}
