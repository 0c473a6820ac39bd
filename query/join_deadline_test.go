package query

import (
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// Each message is a little nearer to the next than to the one before, so the first pair depends on the last message.
func TestRowTimesWaitForAChainOfNearestPartners(t *testing.T) {
	op, w := upgradedOperator(t, mustJoin(t, savedJoin+`,"dedupe_once":true}`))
	var bound int64
	emit := func(r Row) {
		if int64(r.TimeMs) < bound {
			t.Errorf("%s is below its bound, %d", r.JSON, bound)
		}
	}
	for i, ms := range []int64{100, 110, 119, 127, 134, 140, 145, 149, 152, 154, 155, 1000} {
		testkit.Must(t, w.Advance(1-i%2, ms, emit))
		testkit.Must(t, op.Push(i%2, &Message{Offset: uint64(i), TimeMs: uint64(ms), Value: []byte(`{"k":1}`)}, emit))
		bound = max(bound, w.RowTimes(ms).Of[MetaTime])
	}
}

// Each message is a little nearer to the one before than to the next, so the last pair depends on the first message.
func TestARebuildFindsAChainOfNearestPartners(t *testing.T) {
	lastRow := func(fromMs int64) (last Row, text string) {
		op, w := upgradedOperator(t, mustJoin(t, savedJoin+`,"dedupe_once":true}`))
		emit := func(r Row) { last, text = r, string(r.JSON) }
		for i, ms := range []int64{100, 101, 103, 106, 110, 115, 121, 128, 136, 145} {
			m := Message{Offset: uint64(i), TimeMs: uint64(ms), Value: []byte(`{"k":1}`)}
			if ms >= fromMs {
				testkit.Must(t, op.Push(i%2, &m, emit))
			}
		}
		testkit.Must(t, w.Advance(0, 1000, emit))
		testkit.Must(t, w.Advance(1, 1000, emit))
		return last, text
	}
	_, w := upgradedOperator(t, mustJoin(t, savedJoin+`,"dedupe_once":true}`))
	fromMs, all := w.NeedsFrom(145)
	row, want := lastRow(0)
	if _, got := lastRow(fromMs); got != want || all {
		t.Errorf("from %d on (all: %t), the last row is %s, want %s", fromMs, all, got, want)
	}
	if row.SinceMs > 136-10 {
		t.Errorf("%s needs only the messages from %d on", want, row.SinceMs)
	}
}

func largeMessage(key int, ms uint64, bytes int) *Message {
	return &Message{TimeMs: ms, Value: fmt.Appendf(nil, `{"k":%d,"s":"%s"}`, key, strings.Repeat("x", bytes))}
}

func TestALargeRowWithoutAPartnerSkipsNoOtherMessage(t *testing.T) {
	op, _ := upgradedOperator(t, mustJoin(t, savedJoin+`}`))
	var tooLarge, pairs int
	emit := func(r Row) {
		if r.TooLarge {
			tooLarge++
		} else if r.SinceMs == Pair {
			pairs++
		}
	}
	testkit.Must(t, op.Push(0, largeMessage(1, 100, pushedBytesMax), emit))
	testkit.Must(t, op.Push(0, largeMessage(2, 200, 0), emit))
	testkit.Must(t, op.Push(1, largeMessage(2, 200, 0), emit))
	if _, why := op.Dropped(); why != nil || tooLarge != 1 || pairs != 1 {
		t.Errorf("%d rows are too large, and %d are pairs; skipped: %v", tooLarge, pairs, why)
	}
}

func TestALargePairIsNotTakenForTooManyPartners(t *testing.T) {
	op, _ := upgradedOperator(t, mustJoin(t, savedJoin+`}`))
	var tooLarge []bool
	emit := func(r Row) { tooLarge = append(tooLarge, r.TooLarge) }
	testkit.Must(t, op.Push(0, largeMessage(1, 100, pushedBytesMax), emit))
	testkit.Must(t, op.Push(1, largeMessage(1, 100, 0), emit))
	if _, why := op.Dropped(); why != nil || len(tooLarge) != 1 || !tooLarge[0] {
		t.Errorf("rows are too large: %v; skipped: %v", tooLarge, why)
	}
	if rows := remainingRows(op); len(rows) > 0 {
		t.Errorf("%d messages have no partner", len(rows))
	}
	op, _ = upgradedOperator(t, mustJoin(t, savedJoin+`}`))
	for _, source := range []int{0, 0, 1} {
		testkit.Must(t, op.Push(source, largeMessage(1, 100, pushedBytesMax/3), emit))
	}
	if _, why := op.Dropped(); why != errPushedBytes {
		t.Errorf("with two large pairs, it is skipped: %v", why)
	}
}
