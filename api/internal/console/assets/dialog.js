// Dialogs: the browser's own, which keep the focus inside, close on Escape and give the focus back.

import { h, field, visible } from './dom.js';
import { Notice, words } from './poll.js';

let dialogs = 0;

// form opens a dialog with fields. submit does the work; while it fails the dialog stays and says why. Resolves to what
// submit returned, or to undefined if the user thought better of it.
//
// cost says what the action will do, as {says, plan}, and is asked again after every change of a field. The form cannot
// be sent before it has answered, and submit gets the plan that was shown.
export function form({ title, content, action, danger = false, cost, submit }) {
  return new Promise((resolve) => {
    const id = `dialog-${++dialogs}`;
    const notice = new Notice();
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
        result = await submit(plan);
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
export function confirm({ title, text, name, action, submit }) {
  const typed = h('input', { autocomplete: 'off', spellcheck: 'false' });
  return form({
    title, action, danger: true,
    content: [h('p', { class: 'cost' }, text), field(`Type ${name} to confirm`, typed)],
    submit() {
      if (visible(typed.value) !== visible(name)) throw new Error(`That is not ${name}.`);
      return submit();
    },
  });
}
