package query

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"ayder/test/testkit"
)

// joinerOf is a joiner whose rows nobody wants, and a way to give it a message with a key, of so many bytes.
func joinerOf(t *testing.T, more string) (w *joiner, push func(side uint8, timeMs int, key string, size int)) {
	t.Helper()
	w = newJoiner(mustJoin(t,
		`{"left":{"topic":"l"},"right":{"topic":"r"},"on":{"left_key":"k","right_key":"k"},`+more+`}`), math.MaxInt)
	w.emit = func(*pair) bool { return true }
	text := bytes.Repeat([]byte("x"), 4096)
	offset := uint64(0)
	return w, func(side uint8, timeMs int, key string, size int) {
		offset++
		value := fmt.Appendf(nil, `{"k":%q,"text":"%s"}`, key, text[:size])
		if !w.push(side, &Message{Offset: offset, TimeMs: uint64(timeMs), Value: value}) {
			t.Fatal("refused")
		}
	}
}

// TestLongLivedMessagesHoldTheirOwnMemory: a small message that waits for long stays among thousands that come and go.
func TestLongLivedMessagesHoldTheirOwnMemory(t *testing.T) {
	testkit.Slow(t)
	if testing.Short() {
		t.Skip("measures memory, on one goroutine")
	}
	w, push := joinerOf(t, `"window":{"size_ms":100}`)
	const others = 20 // which fill a chunk of the arena
	for i := range 2000 {
		push(leftSide, 1_000_000+i, fmt.Sprint("late ", i), 10)
		for range others {
			push(leftSide, 10*i, "k", 4096)
			push(rightSide, 10*i, "other", 10)
		}
	}
	if w.buf.waiting < 2000 || w.buf.arena.bytes > 3*w.buf.arena.used+4<<20 {
		t.Errorf("%d messages of %d bytes hold %d", w.buf.waiting, w.buf.arena.used, w.buf.arena.bytes)
	}
	push(rightSide, 1_000_007, "late 7", 10)
	matched := w.buf.find(w.buf.hash(w.readers[rightSide].key), w.readers[rightSide].key)
	if matched == none || !w.buf.entries.at(w.buf.groups.at(matched).root[leftSide]).matched {
		t.Error("a message that was moved is not found")
	}
}

// TestJoinedMessagesAreForgotten: with dedupe once, pairs are taken as soon as one that is before them is finalized,
// and most of a window before their own time.
func TestJoinedMessagesAreForgotten(t *testing.T) {
	const size, pairs = 1000, 20
	w, push := joinerOf(t, `"window":{"size_ms":1000},"dedupe_once":true`)
	for i := range size {
		push(leftSide, i, "k", 0)
	}
	for i := range size {
		for range pairs {
			push(leftSide, i+size, "k", 0)
			push(rightSide, i+size, "k", 0)
		}
		push(leftSide, i+2*size+1, "l", 0) // they move the horizon
		push(rightSide, i+2*size+1, "r", 0)
	}
	if w.buf.due.len > 3*w.buf.waiting+2000 {
		t.Errorf("%d messages are remembered, of which %d wait", w.buf.due.len, w.buf.waiting)
	}
}
