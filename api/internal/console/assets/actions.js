// What a button does that opens a dialog: it reads the thing anew, and the dialog changes it only if it is still the
// same. A page is some seconds old at best, and a dialog may stay open for hours.

import { fromLeader } from './api.js';

const changesShown = 5;

// actor returns act, which makes a button's handler from a dialog. read gets the page's thing and shows it, and is
// left out if the dialog relies on none. refresh runs after a change.
//
// The dialog is called with {now, unchanged, signal}, and resolves to the news if it has changed something.
// unchanged(facts) is the check for its form: see sameAs.
export function actor({ signal, say }, notice, read, refresh = read) {
  return (dialog) => async () => {
    try {
      const now = await read?.();
      signal.throwIfAborted();
      const news = await dialog({ now, signal, unchanged: (facts) => sameAs(now, read, facts) });
      if (!news) return;
      say(news);
      refresh().catch(() => {}); // the next poll tells
    } catch (e) {
      if (!signal.aborted) notice.show(e);
    }
  };
}

// sameAs returns a check that reads a thing again, and fails if it differs from the one that was shown. facts gives
// what must not differ, as texts by their labels. The label id is for what tells a thing from a new one of its name.
export function sameAs(shown, read, facts) {
  return async () => {
    const [was, is] = [shown, await fromLeader(read)].map(facts);
    const changed = Object.keys({ ...was, ...is }).filter((label) => was[label] !== is[label]);
    if (!changed.length) return;
    const lines = changed.includes('id') ? ['It was deleted and created again.']
      : changed.slice(0, changesShown).map((label) => `${label} is now: ${is[label] ?? 'none'}`);
    throw new Error(['Nothing was saved, because this has changed since the dialog showed it. Cancel, and open it again.', ...lines].join('\n'));
  };
}
