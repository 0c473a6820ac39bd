package query

import (
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
)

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
