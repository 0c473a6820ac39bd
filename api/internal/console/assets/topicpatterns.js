// Retention and deletion for all topics of a pattern. Both first show the topics that they concern.

import { h, field } from './dom.js';
import { get, post } from './api.js';
import { form } from './dialog.js';
import { input } from './parts.js';
import { kept, retentionFields } from './retention.js';
import { exactLimits, plural, sum, uncompressed } from './format.js';

const patternInput = () => input({ required: true });
const patternField = (control) => field('Pattern', control, 'A star is any run of characters, as in orders.*');

// matching is the server's preview of a deletion, which changes nothing.
async function matching(pattern, signal) {
  if (!pattern) throw new Error('Enter a pattern.');
  const preview = await get('/broker/delete-topics', { query: { pattern }, signal });
  const { topics } = preview;
  return {
    ...preview,
    holds: `${plural(topics.length, 'topic')} with ${plural(sum(topics, (t) => t.messages), 'message')} (${uncompressed(sum(topics, (t) => t.bytes))})`,
    names: topics.length > 0 && h('textarea', { readonly: true, rows: 6, 'aria-label': 'The topics' }, topics.map((t) => t.topic).join('\n')),
  };
}

export async function deleteByPattern() {
  const pattern = patternInput();
  const done = await form({
    title: 'Delete topics by pattern', action: 'Delete these topics', danger: true, content: patternField(pattern),
    async cost(signal) {
      const shown = await matching(pattern.value, signal);
      if (!shown.confirm) throw new Error(shown.warning ?? 'No topic matches.');
      return {
        says: [`${shown.holds} will be permanently deleted. Topics that are created from now on stay.`, shown.truncated && 'More topics match. Repeat this for the others.', shown.names],
        plan: { pattern: shown.pattern, confirm: shown.confirm },
      };
    },
    submit: (plan) => post('/broker/delete-topics', plan),
  });
  return done && `Deleted ${plural(done.topics.length, 'topic')}.`;
}

export async function retainByPattern({ now: { patterns }, unchanged }) {
  const pattern = patternInput(), fields = retentionFields({});
  const set = await form({
    title: 'Retention by pattern', action: 'Save',
    content: [patterns.length > 0 && h('ul', { 'aria-label': 'Patterns with retention' }, patterns.map((p) => h('li', {}, `${p.pattern}: ${kept(p)}`))), patternField(pattern), fields.limits],
    async cost(signal) {
      const shown = await matching(pattern.value, signal), policy = fields.policy();
      const effect = policy.ttl_ms || policy.max_bytes
        ? `${kept(policy)} Messages beyond that will be permanently deleted, read or not, unless their topic or a more specific pattern sets that limit.`
        : 'The pattern’s limits are removed, so those of a wider pattern, or of all topics, apply.';
      return { says: [`It matches ${shown.truncated ? 'more than ' : ''}${shown.holds}, and future topics.`, effect, shown.names], plan: { pattern: shown.pattern, ...policy } };
    },
    check: (plan) => unchanged((all) => {
      const policy = all.patterns.find((p) => p.pattern === plan.pattern);
      return { [`The retention of ${plan.pattern}`]: policy && exactLimits(policy.ttl_ms, policy.max_bytes) };
    })(),
    submit: (plan) => post('/broker/retention', plan),
  });
  return set && `Retention of ${set.pattern} is changed.`;
}
