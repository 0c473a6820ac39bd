package console_test

import (
	"testing"

	"github.com/chromedp/chromedp"
)

// The manual's script is tested here because this package has the browser.

func TestManualSearch(t *testing.T) {
	p, s := newTab(t), server(t)
	search := func(text string) {
		p.Helper()
		p.run(`const input = document.querySelector('input[type=search]'); input.focus(); input.select()`)
		p.keys(text)
	}
	first := func(href string) {
		p.Helper()
		p.until(`document.querySelector('#results a')?.getAttribute('href') === ` + quoted(href))
	}
	p.do(chromedp.Navigate("http://" + s.Addr + "/docs"))

	search("unknown_topic")
	first("/docs/errors#unknown_topic")
	search("giouring pinned")
	first("/docs/0005-two-ring-implementations")
	search("<img src=x> nonesuch")
	p.sees("Results: 0")
	search("Disk BROKEN")
	first("/docs/repair#the-disk-is-broken")
	if p.ask(`performance.getEntriesByType('resource').every((r) => r.name.startsWith(location.origin))`) != "true" {
		t.Error("the page made a request to another origin")
	}
	p.keys(enter)
	p.until(`location.pathname + location.hash === '/docs/repair#the-disk-is-broken'`)
	p.mustBeClean()
}

func TestManualCopyButton(t *testing.T) {
	p, s := newTab(t), server(t)
	p.do(chromedp.Navigate("http://" + s.Addr + "/docs"))
	// Reading the clipboard needs a permission, so watch what goes into it, by either route.
	p.run(`navigator.clipboard.writeText = async (text) => { window.copied = text };
		document.addEventListener('copy', () => { window.copied = getSelection().toString().trimEnd() })`)
	// What the button says lasts only two seconds.
	p.run(`const button = document.querySelector('button.copy');
		new MutationObserver(() => { window.said += button.textContent }).observe(button, { childList: true })`)
	for _, before := range []string{``, `Object.defineProperty(navigator, 'clipboard', {value: undefined})`} {
		p.run(before + `; window.copied = window.said = ''; document.querySelector('button.copy').focus()`)
		p.keys(enter)
		p.until(`window.copied === 'make build' && window.said.includes('Copied')`)
	}
	p.mustBeClean()
}
