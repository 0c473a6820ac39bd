// A topic's tiering: whether its messages are uploaded as Parquet files, how far that is, and where they are.

import { h, field } from './dom.js';
import { address, call, get } from './api.js';
import { form } from './dialog.js';
import { Facts, panel } from './parts.js';
import { bytes, count, duration, moment, plural } from './format.js';

const pathOf = (topic) => address`/broker/topics/${topic}/tier`;

export const tieringOf = (topic) => (topic.tiered ? 'On: messages are uploaded to the store as Parquet files.' : 'Off: messages are not uploaded.');

// Tiering is a panel that is hidden while the topic is not tiered and has no files.
export class Tiering {
  constructor() {
    this.facts = new Facts();
    this.node = panel('Tiering', this.facts.node);
    this.node.hidden = true;
  }

  async update(topic, signal) {
    if (topic.tiered !== undefined) {
      const t = await get(pathOf(topic.topic), { signal });
      this.facts.update({
        State: t.reason ? `${t.state}: ${t.reason}` : t.state,
        Uploads: topic.tiered ? `within ${duration(t.upload_ms)}${t.pattern ? `, by the pattern ${t.pattern}` : ''}` : 'none',
        Lag: t.lag_messages ? `${plural(t.lag_messages, 'message')}, the oldest for ${duration(t.lag_ms)}` : 'none',
        Files: `${count(t.files)}, with ${bytes(t.bytes)}`,
        'Last upload': t.last_upload_ms ? moment(t.last_upload_ms) : 'not known',
        'Deleted before their upload': plural(t.skipped_messages, 'message'),
        Location: t.location || (t.files ? 'shown only to an admin of the whole server' : 'not shown yet'),
      });
    }
    this.node.hidden = topic.tiered === undefined;
  }
}

export async function changeTiering({ topic, tiered }) {
  const minutes = h('input', { type: 'number', min: 1, step: 'any', value: 60, required: true });
  const done = await form(tiered
    ? {
      title: `Stop tiering ${topic}`, action: 'Stop', content: [], submit: () => call('DELETE', pathOf(topic)),
      cost: () => ({ says: ['New messages are no longer uploaded. The files stay until their messages are deleted from the topic.'] }),
    }
    : {
      title: `Tier ${topic}`, action: 'Start', content: field('Upload within (minutes)', minutes, 'A short time makes many small files.'),
      cost: () => ({ says: ['All stored and future messages are uploaded, unencrypted, to the store that the server’s --tier-to names. They also stay on disk, and retention deletes both.'] }),
      submit: () => call('PUT', pathOf(topic), { body: JSON.stringify({ upload_ms: Math.round(minutes.value * 6e4) }) }),
    });
  return done && `${topic} is ${tiered ? 'no longer' : 'now'} tiered.`;
}
