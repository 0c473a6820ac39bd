// A topic's tiering: whether its messages are uploaded as Parquet files, how far that is, where they are,
// and how much stays on disk.

import { h, field } from './dom.js';
import { address, call, get } from './api.js';
import { form } from './dialog.js';
import { Facts, panel } from './parts.js';
import { bytes, count, duration, moment, plural } from './format.js';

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

// Tiering is a panel that is hidden while the topic is not tiered and has no files.
export class Tiering {
  constructor() {
    this.facts = new Facts();
    this.node = panel('Tiering', this.facts.node);
    this.node.hidden = true;
  }

  // update resolves to the status, if the topic has one.
  async update(topic, signal) {
    const t = topic.tiered === undefined ? null : await get(pathOf(topic.topic), { signal });
    if (t) {
      this.facts.update({
        State: t.reason ? `${t.state}: ${t.reason}` : t.state,
        Uploads: topic.tiered ? `within ${duration(t.upload_ms)}${t.pattern ? `, by the pattern ${t.pattern}` : ''}` : 'none',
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

export async function changeLocal({ topic }, signal) {
  const now = await get(pathOf(topic), { signal });
  const number = (value) => h('input', { type: 'number', min: 0, step: 'any', placeholder: 'no limit', value: value || '' });
  const hours = number(now.local_ms / 36e5), mebibytes = number(now.local_bytes / 2 ** 20);
  const rounded = (n) => (n > 0 ? Math.max(1, Math.round(n)) : 0); // 0 would lift the limit
  const limits = () => ({ local_ms: rounded(hours.value * 36e5), local_bytes: rounded(mebibytes.value * 2 ** 20) });
  const done = await form({
    title: `What stays on disk of ${topic}`, action: 'Save', submit: () => call('PUT', pathOf(topic), { body: JSON.stringify(limits()) }),
    content: [field('Keep on disk for (hours)', hours), field('Size on disk (MiB)', mebibytes, 'For the whole topic, before compression.')],
    cost() {
      const to = limits();
      return {
        says: [localOf(to), (to.local_ms || to.local_bytes) && 'They stay readable, but the store has their only copy: backups leave them out, and tiering can no longer be turned off.',
          now.evicted && 'What is evicted already does not return to the disk.', now.pattern && `The topic will no longer follow the pattern ${now.pattern}.`],
      };
    },
  });
  return done && `What stays on disk of ${topic} is changed.`;
}

export async function changeTiering({ topic, tiered }, signal) {
  const evicted = tiered && (await get(pathOf(topic), { signal })).evicted;
  const minutes = h('input', { type: 'number', min: 1, step: 'any', value: 60, required: true });
  const done = await form(tiered
    ? {
      title: `Stop tiering ${topic}`, action: 'Stop', content: [], submit: () => call('DELETE', pathOf(topic)),
      cost() {
        if (evicted) throw new Error('This topic has evicted messages to the store, so it must stay tiered.');
        return { says: ['New messages are no longer uploaded. The files stay until their messages are deleted from the topic.'] };
      },
    }
    : {
      title: `Tier ${topic}`, action: 'Start', content: field('Upload within (minutes)', minutes, 'A short time makes many small files.'),
      cost: () => ({ says: ['All stored and future messages are uploaded, unencrypted, to the store that the server’s --tier-to names. They also stay on disk until you limit that, and retention deletes both.'] }),
      submit: () => call('PUT', pathOf(topic), { body: JSON.stringify({ upload_ms: Math.round(minutes.value * 6e4) }) }),
    });
  return done && `${topic} is ${tiered ? 'no longer' : 'now'} tiered.`;
}
