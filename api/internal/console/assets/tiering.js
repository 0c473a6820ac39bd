// A topic's tiering: whether its messages are uploaded as Parquet files, how far that is, where they are,
// and how much stays on disk.

import { h, field } from './dom.js';
import { address, call, get } from './api.js';
import { sameAs } from './actions.js';
import { form } from './dialog.js';
import { button, Facts, limitInput, panel } from './parts.js';
import { topicFacts } from './retention.js';
import { bytes, count, duration, exactLimits, moment, plural, sum } from './format.js';

const pathOf = (topic) => address`/broker/topics/${topic}/tier`;

export const tieringOf = (topic) => (topic.tiered ? 'On: messages are uploaded to the store as Parquet files.' : 'Off: messages are not uploaded.');

export function localOf({ local_ms: ms, local_bytes: size }) {
  const limits = [ms && `they are older than ${duration(ms)}`, size && `the topic has more than ${bytes(size)} on disk`].filter(Boolean);
  return limits.length ? `Uploaded messages are evicted once ${limits.join(', or ')}.` : 'No limit: nothing is evicted.';
}

// The lost files come first in the list.
function remedyOf({ topic, missing: [first] = [] }) {
  return first?.only_copy ? `. Put those back, or give up one that is gone for good: ayder topic tier ${topic} --give-up ${first.name}` : '';
}

// Tiering is a panel that is hidden while the topic is not tiered and has no files. act comes from the topic's actor.
export class Tiering {
  constructor(act) {
    this.facts = new Facts();
    this.interval = button('Change the interval', act(changeInterval));
    this.resume = button('Resume tiering', act(resume));
    this.node = panel('Tiering', this.facts.node, h('div', { class: 'actions' }, this.interval, this.resume));
    this.node.hidden = true;
  }

  // update resolves to the status, if the topic has one.
  async update(topic, signal) {
    const t = topic.tiered === undefined ? null : await get(pathOf(topic.topic), { signal });
    if (t) {
      this.interval.hidden = !topic.tiered;
      this.resume.hidden = t.state !== 'paused';
      this.facts.update({
        State: t.reason ? `${t.state}: ${t.reason}` : t.state,
        Uploads: topic.tiered ? `within ${duration(t.upload_ms)}${t.pattern ? `, by the pattern ${t.pattern}` : ''}` : 'none',
        Uploaded: plural(sum(t.partitions ?? [], (p) => Math.max(0, p.uploaded_offset - p.first_offset)), 'message'),
        Lag: t.lag_messages ? `${plural(t.lag_messages, 'message')}, the oldest for ${duration(t.lag_ms)}` : 'none',
        Files: `${count(t.files)}, with ${bytes(t.bytes)}`,
        Evicted: `${t.evicted_bytes ? `${bytes(t.evicted_bytes)} before compression, only in the store` : 'nothing'}${t.eviction_held ? `; held up: ${t.eviction_held}` : ''}${t.expiring ? `; at risk: ${t.expiring}` : ''}`,
        'Missing files': t.missing_files ? `${count(t.missing_files)}, with ${count(t.lost_files)} that the log cannot replace${remedyOf(t)}` : 'none',
        'Last upload': t.last_upload_ms ? moment(t.last_upload_ms) : 'not known',
        'Deleted before their upload': plural(t.skipped_messages, 'message'),
        Location: t.location || (t.files ? 'shown only to an admin of the whole server' : 'not shown yet'),
      });
    }
    this.node.hidden = !t;
    return t;
  }
}

const tierFacts = (t) => ({
  'The interval': `${count(t.upload_ms ?? 0)} ms`, 'The limit on disk': exactLimits(t.local_ms, t.local_bytes), 'Its pattern': t.pattern,
  'The reason for a pause': t.state === 'paused' ? t.reason : undefined,
});

// statusOf is {status, check} of a topic that is tiered or has files. The check is for both the topic and its status.
async function statusOf({ now: { topic }, unchanged, signal }) {
  const read = () => get(pathOf(topic), { signal }), status = await read();
  return { status, check: () => unchanged(topicFacts)().then(sameAs(status, read, tierFacts)) };
}

// A PUT turns tiering on, which the dialogs for its settings do not say.
function tieredStatusOf(opened) {
  if (!opened.now.tiered) throw new Error(`${opened.now.topic} is no longer tiered.`);
  return statusOf(opened);
}

const leavesPattern = ({ pattern }) => pattern && `The topic will no longer follow the pattern ${pattern}.`;

function intervalField(ms) {
  const interval = limitInput(ms, 6e4);
  Object.assign(interval.control, { required: true, min: Math.min(1, interval.control.value) });
  return { node: field('Upload within (minutes)', interval.control, 'A short time makes many small files.'), body: () => JSON.stringify({ upload_ms: interval.value() }) };
}

async function changeInterval(opened) {
  const { topic } = opened.now, { status, check } = await tieredStatusOf(opened), interval = intervalField(status.upload_ms);
  const done = await form({
    title: `Upload interval of ${topic}`, action: 'Save', content: interval.node, cost: () => ({ says: [leavesPattern(status)] }),
    check, submit: () => call('PUT', pathOf(topic), { body: interval.body() }),
  });
  return done && `The upload interval of ${topic} is changed.`;
}

async function resume(opened) {
  const { topic } = opened.now, { status, check } = await statusOf(opened);
  if (status.state !== 'paused') return `Tiering of ${topic} is no longer paused.`;
  const done = await form({
    title: `Resume tiering ${topic}?`, action: 'Resume', danger: true,
    cost: () => ({ says: [`It is paused, because ${status.reason}.`, 'This server takes the store over, for all topics. Another server that still uses it stops uploading.'] }),
    check, submit: () => call('POST', `${pathOf(topic)}/resume`),
  });
  return done && `Tiering of ${topic} is resumed. ${done.data.warning ? `Warning: ${done.data.warning}` : ''}`;
}

export async function changeLocal(opened) {
  const { topic } = opened.now, { status: now, check } = await tieredStatusOf(opened);
  const age = limitInput(now.local_ms, 36e5, 'no limit'), size = limitInput(now.local_bytes, 2 ** 20, 'no limit');
  const done = await form({
    title: `What stays on disk of ${topic}`, action: 'Save', check, submit: (plan) => call('PUT', pathOf(topic), { body: JSON.stringify(plan) }),
    content: [field('Keep on disk for (hours)', age.control), field('Size on disk (MiB)', size.control, 'For the whole topic, before compression.')],
    cost() {
      const to = { local_ms: age.value(), local_bytes: size.value() };
      return {
        says: [localOf(to), (to.local_ms || to.local_bytes) && 'They stay readable, but the store has their only copy: backups leave them out, and tiering can no longer be turned off.',
          now.evicted && 'What is evicted already does not return to the disk.', leavesPattern(now)],
        plan: to,
      };
    },
  });
  return done && `What stays on disk of ${topic} is changed.`;
}

export async function changeTiering(opened) {
  const { topic, tiered } = opened.now, interval = intervalField(36e5);
  const { status, check } = tiered ? await statusOf(opened) : { check: opened.unchanged(topicFacts) };
  const done = await form(tiered
    ? {
      title: `Stop tiering ${topic}`, action: 'Stop', content: [], check, submit: () => call('DELETE', pathOf(topic)),
      cost() {
        if (status.evicted) throw new Error('This topic has evicted messages to the store, so it must stay tiered.');
        return { says: ['New messages are no longer uploaded. The files stay until their messages are deleted from the topic.'] };
      },
    }
    : {
      title: `Tier ${topic}`, action: 'Start', content: interval.node,
      cost: () => ({ says: ['All stored and future messages are uploaded, unencrypted, to the store that the server’s --tier-to names. They also stay on disk until you limit that, and retention deletes both.'] }),
      check, submit: () => call('PUT', pathOf(topic), { body: interval.body() }),
    });
  return done && `${topic} is ${tiered ? 'no longer' : 'now'} tiered.`;
}
