// Dialogs: the browser's own, which keep the focus inside, close on Escape and give the focus back.

import { h, field, visible } from './dom.js';
import { Notice, words } from './poll.js';

let dialogs = 0;

// form opens a dialog with fields. submit does the work; while it fails the dialog stays and says why. Resolves to what
// submit returned, or to undefined if the user thought better of it.
//
// cost says what the action will do, as {says, plan}, and is asked again after every change of a field. The form cannot
// be sent before it has answered, and submit gets the plan that was shown.
//
// check runs right before submit, and fails if the thing is no longer as the dialog has shown it: see actions.js.
export function form({ title, content, action, danger = false, cost, check, submit }) {
  if (document.querySelector('dialog[open]:not(.sign-in)')) return Promise.resolve(); // a double click asks twice
  return new Promise((resolve) => {
    const id = `dialog-${++dialogs}`;
    const notice = new Notice();
    notice.node.classList.add('by-line');
    const button = h('button', { type: 'submit', class: danger ? 'danger' : 'primary' }, action);
    const cancel = h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel');
    const told = cost && h('div', { class: 'cost', role: 'status' });
    const body = h('form', { method: 'dialog' },
      h('h2', { id }, title), notice.node, content, told,
      h('div', { class: 'actions' }, cancel, button));
    const dialog = h('dialog', { 'aria-labelledby': id }, body);
    const state = { previewed: !cost, sending: false };
    let result, plan, asking;
    function update(change) {
      Object.assign(state, change);
      button.disabled = state.sending || !state.previewed;
      cancel.disabled = state.sending; // it is too late for that
      dialog.closedBy = state.sending ? 'none' : 'closerequest';
    }
    async function tellCost() {
      asking?.abort();
      const { signal } = asking = new AbortController();
      update({ previewed: false });
      try {
        const answer = await cost(signal);
        if (signal.aborted) return;
        told.replaceChildren(...answer.says.filter(Boolean).map((said) => (typeof said === 'string' ? h('p', {}, said) : said)));
        ({ plan } = answer);
        update({ previewed: true });
      } catch (error) {
        if (!signal.aborted) told.replaceChildren(h('p', { class: 'problem' }, words(error)));
      }
    }
    body.addEventListener('submit', async (e) => {
      e.preventDefault();
      if (button.disabled) return;
      update({ sending: true });
      try {
        const shown = plan; // a field may change during the check
        await check?.(shown);
        if (!dialog.open) return; // with its view
        result = await submit(shown);
        dialog.close();
      } catch (error) {
        notice.clear();
        notice.show(error);
      } finally {
        update({ sending: false });
      }
    });
    dialog.addEventListener('cancel', (e) => state.sending && e.preventDefault()); // for browsers without closedBy
    dialog.addEventListener('close', () => { asking?.abort(); dialog.remove(); resolve(result); });
    document.body.append(dialog);
    dialog.showModal();
    body.querySelector('input, select, textarea, button').focus();
    if (!cost) return;
    body.addEventListener('input', tellCost);
    tellCost();
  });
}

// confirm asks before something is destroyed; the user types its name.
export function confirm({ title, text, name, action, check, submit }) {
  const typed = h('input', { autocomplete: 'off', spellcheck: 'false' });
  return form({
    title, action, danger: true,
    content: [h('p', { class: 'cost' }, text), field(`Type ${name} to confirm`, typed)],
    check() {
      if (asLabelled(typed.value) !== asLabelled(name)) throw new Error(`That is not ${name}.`);
      return check?.();
    },
    submit,
  });
}

// A label shows any run of white space as one space, and a line break cannot be typed.
const asLabelled = (name) => visible(name).replace(/\s+/g, ' ').trim();
