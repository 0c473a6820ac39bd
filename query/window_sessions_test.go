package query

import (
	"fmt"
	"testing"

	"ayder/test/testkit"
)

func upgradedOperator(t testing.TB, d definition) (Operator, Windowed) {
	op := operatorOf(t, d)
	AsWindowed(op).Upgrade()
	return op, AsWindowed(op)
}

func sessionsOf(t testing.TB, gapMs int) *Query {
	return compiled(t, fmt.Sprintf(`"window":{"type":"session","gap_ms":%d},`, gapMs)+deviceMeasures)
}

func TestSessionsThatCloseLongAfterTheirEndAreNotRemembered(t *testing.T) {
	op, w := upgradedOperator(t, sessionsOf(t, 10))
	pushDevices(t, op, 1000, 0, 100)
	testkit.Must(t, w.Advance(0, 120, func(Row) {}))
	if n := op.StateBytes(); n > savedHeadBytesMax {
		t.Errorf("the state has %d bytes", n)
	}
}

func TestForgottenSessionsGiveTheirMemoryBack(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	sessions := sessionsOf(t, 10) // the first request fills the caches of encoding/json
	empty, _ := heapNow()
	op, w := upgradedOperator(t, sessions)
	check := func(when string, most int) {
		live, _ := heapNow()
		if held, said := live-empty, op.MemoryBytes(); held > most || held > said+said/5+32<<10 {
			t.Errorf("%s, it holds %d bytes of at most %d, and says %d", when, held, most, said)
		}
	}
	pushDevices(t, op, 30_000, 0, 100)
	testkit.Must(t, op.Push(0, &Message{TimeMs: 105, Value: []byte(`{"k":"other"}`)}, func(Row) {}))
	pushDevices(t, op, 1, 0, 115)
	pushDevices(t, op, 2, 0, 109) // behind the watermark, so that the index is made
	op.Shrink()
	check("with all closed sessions", 3<<20)
	testkit.Must(t, w.Advance(0, 121, func(Row) {}))
	op.Shrink()
	check("with one", 64<<10)
}

func TestRowTimesFollowASessionThatBeginsBehindTheWatermark(t *testing.T) {
	op, w := upgradedOperator(t, sessionsOf(t, 10))
	pushDevices(t, op, 20, 0, 100)
	w.RowTimes(100)
	pushDevices(t, op, 1, 0, 95)
	if ms := w.RowTimes(100).Of["window_start_ms"]; ms != 95 {
		t.Errorf("windows start at %d or later", ms)
	}
}
