// Search and copy buttons. The pages work without this script, so it adds the controls itself. It follows search.js.

const RESULTS_MAX = 20;
const SNIPPET_CHARS = 160;
// The pages that the list marks as secondary, and the decisions, count for this much in a search.
const SECONDARY_WEIGHT = 0.6;

function element(tag, properties, ...children) {
  const e = Object.assign(document.createElement(tag), properties);
  e.append(...children);
  return e;
}

async function copy(code) {
  if (navigator.clipboard) return navigator.clipboard.writeText(code.textContent.trimEnd());
  // Plain HTTP to another machine has no clipboard API.
  getSelection().selectAllChildren(code);
  if (!document.execCommand('copy')) throw new Error('copy refused');
}

function addCopyButtons() {
  for (const code of document.querySelectorAll('pre > code.language-sh')) {
    const button = element('button', { type: 'button', className: 'copy', ariaLive: 'polite' }, 'Copy');
    button.addEventListener('click', async () => {
      button.textContent = await copy(code).then(() => 'Copied', () => 'Copy failed');
      setTimeout(() => { button.textContent = 'Copy'; }, 2000);
    });
    code.parentElement.before(button);
  }
}

async function fetchPage(url) {
  const response = await fetch(url);
  if (!response.ok) throw new Error(`${url} returned ${response.status}`);
  return { url, main: new DOMParser().parseFromString(await response.text(), 'text/html').querySelector('main') };
}

// sectionsOf splits a page at everything that can be linked to: headings, and the terms of a definition list.
function sectionsOf({ url, main }, weight) {
  for (const anchor of main.querySelectorAll('.anchor')) anchor.remove();
  for (const cell of main.querySelectorAll('td, th, .method')) cell.append(' ');
  const page = main.querySelector('h1').textContent;
  const sections = [{ url, page, heading: page, text: '', weight }];
  for (const e of main.querySelectorAll(':scope > :not(dl, h1), :scope > dl > *')) {
    if (e.id) sections.push({ url: `${url}#${e.id}`, page, heading: e.textContent, text: '', weight });
    else sections.at(-1).text += `${e.textContent.replace(/\s+/g, ' ')} `;
  }
  return sections;
}

// The pages themselves are the index, so it cannot go stale and the server needs no search of its own.
async function loadIndex() {
  const linked = (root, selector) =>
    Promise.all([...root.querySelectorAll(selector)].map((a) => fetchPage(a.getAttribute('href'))));
  const [primary, secondary] = await Promise.all([
    linked(document, 'nav > ul > li:not(.secondary) > a'),
    linked(document, 'nav > ul > li.secondary > a'),
  ]);
  const decisions = await linked(secondary.find((p) => p.url === '/docs/decisions').main, 'li > a');
  return new Index([
    ...primary.flatMap((p) => sectionsOf(p, 1)),
    ...[...secondary, ...decisions].flatMap((p) => sectionsOf(p, SECONDARY_WEIGHT)),
  ]);
}

function result({ url, page, heading, text, match }) {
  const at = text.toLowerCase().indexOf(match);
  const from = text.lastIndexOf(' ', at - SNIPPET_CHARS / 4) + 1;
  const to = from + SNIPPET_CHARS;
  return element('li', {},
    element('a', { href: url }, heading === page ? page : `${page}: ${heading}`),
    element('p', {}, (from > 0 ? '…' : '') + text.slice(from, to) + (to < text.length ? '…' : '')));
}

function addSearch() {
  const input = element('input', { type: 'search', placeholder: 'Search', ariaLabel: 'Search the manual' });
  const status = element('p', { role: 'status' });
  const list = element('ol', {});
  const results = element('section', { id: 'results', ariaLabel: 'Search results', hidden: true }, status, list);
  document.querySelector('header').append(input);
  document.querySelector('header').after(results);

  let loading;
  async function search() {
    const query = input.value;
    results.hidden = query.trim() === '';
    if (results.hidden) return;
    status.textContent = 'Searching…';
    list.replaceChildren();
    try {
      const index = await (loading ??= loadIndex());
      if (query !== input.value) return;
      const { found, unknown } = index.find(query);
      status.textContent = `Results: ${found.length}` + (found.length > RESULTS_MAX ? ` (first ${RESULTS_MAX} shown)` : '');
      if (wordsOf(query).length === 0) status.append('. Single characters and very common words are not searched for.');
      if (unknown.length > 0) status.append(`. No page has: ${unknown.join(', ')}`);
      list.replaceChildren(...found.slice(0, RESULTS_MAX).map(result));
    } catch (error) {
      loading = undefined;
      status.textContent = `Search failed: ${error.message}`;
    }
  }
  input.addEventListener('input', search);
  input.addEventListener('keydown', (event) => {
    if (event.key === 'Enter' && !results.hidden) list.querySelector('a')?.click();
  });
  list.addEventListener('click', (event) => {
    if (event.target.closest('a') && !event.ctrlKey && !event.metaKey) results.hidden = true;
  });
}

// The list of pages is longer than most screens, and scrolls by itself where it stands beside the text.
function showPlaceInList() {
  const list = document.querySelector('nav');
  const current = list.querySelector('[aria-current]');
  if (current) list.scrollTop = current.offsetTop - list.clientHeight / 2;
}

showPlaceInList();
addCopyButtons();
addSearch();
