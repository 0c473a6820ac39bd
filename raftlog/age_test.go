package raftlog

import (
	"testing"
	"time"
)

func TestAgeGoesByWhatIsApplied(t *testing.T) {
	a := age{started: time.Now()}
	second := func(n int) time.Time { return a.started.Add(time.Duration(n) * time.Second) }
	want := func(at, seconds int, known bool) {
		t.Helper()
		if d, k := a.at(second(at)); d != time.Duration(seconds)*time.Second || k != known {
			t.Errorf("at %d s: %v, %v; want %d s, %v", at, d, k, seconds, known)
		}
	}
	a.mark(second(1), 10)
	a.reach(9)
	want(2, 2, false)
	a.mark(second(2), 10)
	a.mark(second(3), 20)
	a.mark(second(4), 30)
	a.reach(10)
	want(5, 3, true) // although it hears its leader
	a.reach(25)
	want(5, 2, true)
	for i := range 10 * ageMarksMax {
		a.mark(second(5+i), uint64(31+i))
	}
	if len(a.marks) > ageMarksMax {
		t.Errorf("%d marks", len(a.marks))
	}
	a.reach(1 << 20)
	want(5+10*ageMarksMax, 1, true)
}
