package main

import (
	"strings"
	"testing"

	"ayder/test/testkit"
)

func TestOutstandingQueue(t *testing.T) {
	c := newConn(0, 3)
	for round := range int64(5) { // the ring turns more than once
		for i := range int64(3) {
			if !c.canSend() {
				t.Fatal("the pipeline is full")
			}
			c.push(inFlight{start: round*10 + i})
		}
		if c.canSend() {
			t.Fatal("a fourth may be sent")
		}
		for i := range int64(3) {
			if s := c.pop(); s.start != round*10+i {
				t.Errorf("popped %d, want %d", s.start, round*10+i)
			}
		}
	}
}

func TestQueueBugsPanic(t *testing.T) {
	c := newConn(0, 1)
	testkit.MustPanic(t, "pop", func() { c.pop() })
	c.push(inFlight{})
	testkit.MustPanic(t, "push", func() { c.push(inFlight{}) })
}

func TestKeepOfItself(t *testing.T) {
	c := newConn(0, 1)
	c.in = append(c.in, "answer|rest"...)
	c.keep(c.in[len("answer|"):])
	if string(c.in) != "rest" {
		t.Errorf("kept %q", c.in)
	}
	c.keep(nil)
	if len(c.in) != 0 {
		t.Errorf("kept %q", c.in)
	}
}

// TestNeedSparesParsing: a large answer that comes in many pieces is looked at
// when its head is there and when it is whole, not for every piece.
func TestNeedSparesParsing(t *testing.T) {
	d := &countingDialect{httpDialect: plainHTTP("")}
	text := "HTTP/1.1 200 OK\r\nContent-Length: 10000\r\n\r\n" + strings.Repeat("x", 10_000)
	var pieces []string
	for len(text) > 100 {
		pieces, text = append(pieces, text[:100]), text[100:]
	}
	k, err := feed(t, d, 1, append(pieces, text)...)
	if err != nil || len(k.failures) != 1 {
		t.Fatal(k, err)
	}
	if d.calls != 2 {
		t.Errorf("looked %d times", d.calls)
	}
}

// countingDialect counts how often replies are looked for.
type countingDialect struct {
	*httpDialect
	calls int
}

func (d *countingDialect) reply(buf []byte) (reply, error) {
	d.calls++
	return d.httpDialect.reply(buf)
}
