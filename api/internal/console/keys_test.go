package console_test

import (
	"fmt"
	"testing"
	"time"

	"ayder/test/testkit"
)

func TestPuttingAKey(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "#/kv")
	p.fill("Prefix", "other")
	put := func(value string) {
		p.press("Put a key")
		p.fill("Namespace", "settings")
		p.fill("Key", "theme")
		p.fill("Value", value)
		p.press("Write")
	}
	put("dark")
	p.column("Keys", 0, "theme")
	p.until(`location.hash === "#/kv/settings" && !document.querySelector("main .notice").checkVisibility()`)
	put("light")
	p.refuses("The key already exists.")
	p.mustBeClean()
}

// The text %ff and the byte 0xff are two keys.
func TestKeysThatLookAlike(t *testing.T) {
	p, s := newTab(t), server(t)
	calls(t, s, "PUT /kv/n/%25ff of-the-text\nPUT /kv/n/%ff of-the-byte\nPUT /kv/n/a%20%20b%0Ac%20 spaced")
	p.open(s.Addr, "dev", "#/kv/n")
	for key, value := range map[string]string{"%ff": "of-the-text", "0x ff": "of-the-byte"} {
		p.press(key)
		p.sees(value)
		p.press("Delete")
		p.fill("Type "+key+" to confirm", key)
		p.press("Delete the key")
		p.sees("The key " + key + " is deleted.")
	}
	p.press("a  b\nc")
	p.sees("spaced")
	p.until(`getComputedStyle(document.querySelector("h1"), "::after").content !== "none"`)
	p.press("Delete")
	p.fill("Type a  b\nc  to confirm", "a b c")
	p.press("Delete the key")
	p.sees("There is no such key.")
	p.mustBeClean()
}

func TestAKeysTimeRunsOut(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/kv/n/k?ttl_ms=36000000", "v")
	pass := func(d time.Duration) {
		s.Pass(d)
		p.run(fmt.Sprintf(`const real = Date.now; Date.now = () => real() + %d`, d.Milliseconds()))
	}
	p.open(s.Addr, "dev", "#/kv/n")
	p.sees("10 h")
	pass(time.Hour)
	p.sees("9 h")
	p.press("k")
	p.sees("Value (")
	pass(2 * time.Hour)
	p.sees("7 h")
	p.press("Change")
	p.until(`Math.round(document.querySelector("dialog [type=number]")?.value / 3600) === 7`)
	pass(3 * time.Hour)
	p.press("Write")
	p.sees("Written")
	var meta struct {
		TTLMs int64 `json:"ttl_ms"`
	}
	r := s.Connect(t).MustDo(t, "GET", "/kv/n/k/meta", "")
	testkit.Must(t, r.JSON(&meta))
	if left := time.Duration(meta.TTLMs) * time.Millisecond; left.Round(time.Hour) != 4*time.Hour {
		t.Errorf("it expires in %v", left)
	}
}
