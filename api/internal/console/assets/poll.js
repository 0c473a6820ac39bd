// Periodic refresh while the page is visible.
//
// A failure is shown once, at the top of the view, and the view keeps its data. The next success clears the notice.

import { h, visible } from './dom.js';
import { consoleOf } from './api.js';
import { clock } from './format.js';

const pollMs = 2000;
const retryMs = 1000;
const restFactor = 10, restMsMax = 5000; // a task that costs the server much is run less often

// poll runs task now and every ms until signal is aborted; notice says what goes wrong.
export async function poll(signal, notice, task, ms = pollMs) {
  while (!signal.aborted) {
    let rest = 0;
    try {
      if (!document.hidden) {
        const began = performance.now();
        await task();
        rest = Math.min(restFactor * (performance.now() - began), restMsMax);
        notice.clear();
      }
    } catch (e) {
      if (signal.aborted) return;
      notice.show(e, true);
    }
    await pause(Math.max(ms, rest), signal);
  }
}

// restartablePoll returns a function that starts to poll, anew each time: an answer that is still on its way is dropped.
export function restartablePoll(signal, notice, task) {
  let round;
  return () => {
    round?.abort();
    const mine = AbortSignal.any([signal, (round = new AbortController()).signal]);
    poll(mine, notice, () => task(mine));
  };
}

// retry runs task until it works, or fails in a way that will not pass.
export async function retry(signal, notice, task) {
  for (;;) {
    signal.throwIfAborted();
    try {
      const result = await task();
      notice.clear();
      return result;
    } catch (e) {
      if (!e.passing) throw e;
      notice.show(e, true);
    }
    await pause(retryMs, signal);
  }
}

// pause waits; it ends early, without an error, when signal is aborted.
export function pause(ms, signal) {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal.addEventListener('abort', end);
  });
}

// Notice is a place for what went wrong. That of one thing's page hides the rest of the page while the thing is gone.
export class Notice {
  constructor({ ofOneThing = false } = {}) {
    this.ofOneThing = ofOneThing;
    this.node = h('div', { class: 'notice', role: 'alert', hidden: true });
    this.said = '';
  }

  show(error, retrying = false) {
    if (this.said === error.message) return;
    this.said = error.message;
    const since = retrying && error.status === 0 ? ` Since ${clock(Date.now()).slice(0, 8)}; trying again.` : '';
    this.node.replaceChildren(...words(error), since);
    if (this.ofOneThing && error.status === 404) this.node.classList.add('gone');
    this.node.hidden = false;
  }

  clear() {
    this.said = '';
    this.node.hidden = true;
    this.node.classList.remove('gone');
    this.node.replaceChildren();
  }
}

// words are an error's message, with a link where another console can help.
export function words(error) {
  const { href, label } = error.code === 'redirect_to_leader' ? { href: consoleOf(error.fields.leader), label: 'Open the leader’s console' } : error.link ?? {};
  const message = visible(error.message);
  return href ? [message, ' ', h('a', { href }, label)] : [message];
}
