// The token is entered once, kept in the tab's session storage, and sent in a header, never in a URL.
//
// A caller that gets a 401 calls renew and retries. All such callers wait for the same dialog.

import { h, field } from './dom.js';
import { devToken } from './settings.js';

const place = 'ayder.token';
let asking = null;

export const token = () => sessionStorage.getItem(place) ?? devToken;

// ask has the user type a token and resolves when there is one.
export function ask(reason = '') {
  asking ??= new Promise((resolve) => open(reason, resolve)).finally(() => { asking = null; });
  return asking;
}

// renew is ask, unless somebody else has typed a newer token meanwhile.
export function renew(refused) {
  if (token() !== refused) return Promise.resolve();
  return ask(refused ? 'The server does not accept this token. It may have been changed or mistyped.' : '');
}

// forget also drops the drafts and names that were typed with the token.
export function forget() {
  for (const name of Object.keys(sessionStorage)) {
    if (name.startsWith('ayder.')) sessionStorage.removeItem(name);
  }
}

function open(reason, resolve) {
  const input = h('input', { type: 'password', autocomplete: 'current-password', required: true, spellcheck: 'false' });
  const problem = h('p', { class: 'problem', role: 'alert' }, reason);
  const form = h('form', { method: 'dialog' },
    h('img', { src: new URL('icon.svg', import.meta.url), alt: '', width: 40, height: 40 }),
    h('h2', { id: 'sign-in-title' }, 'Sign in'),
    h('p', {}, 'This server requires a token. It is kept in this tab until you close it or sign out.'),
    problem,
    h('input', { autocomplete: 'username', value: 'token', hidden: true }), // password managers want one
    field('Token', input),
    h('div', { class: 'actions' }, h('button', { type: 'submit', class: 'primary' }, 'Sign in')));
  const dialog = h('dialog', { class: 'sign-in', id: 'sign-in', 'aria-labelledby': 'sign-in-title' }, form);
  dialog.addEventListener('cancel', (e) => e.preventDefault());
  form.addEventListener('submit', (e) => {
    e.preventDefault();
    const typed = input.value.trim();
    if (!/^[\x21-\x7e]+$/.test(typed)) {
      problem.textContent = 'A token has visible ASCII characters and no spaces.';
      return;
    }
    sessionStorage.setItem(place, typed);
    dialog.close();
  });
  dialog.addEventListener('close', () => {
    if (!token()) { // a browser may close it all the same when Escape is pressed twice
      dialog.showModal();
      return;
    }
    dialog.remove();
    resolve();
  });
  document.body.append(dialog);
  dialog.showModal();
  input.focus();
}
