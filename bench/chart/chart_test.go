package chart

import (
	"math"
	"strings"
	"testing"

	"ayder/internal/hgrm"
)

func TestNines(t *testing.T) {
	for _, test := range []struct {
		p    hgrm.Point
		want float64
	}{
		{hgrm.Point{Percentile: 0, Count: 1}, 0},
		{hgrm.Point{Percentile: 0.9, Count: 9}, 1},
		{hgrm.Point{Percentile: 0.999, Count: 999}, 3},
		{hgrm.Point{Percentile: 1, Count: 10_000}, 4},
		{hgrm.Point{Percentile: 1, Count: 0}, 0},
	} {
		if got := nines(test.p); math.Abs(got-test.want) > 1e-9 {
			t.Errorf("%+v stands at %v, want %v", test.p, got, test.want)
		}
	}
	for n, want := range []string{"0 %", "90 %", "99 %", "99.9 %", "99.99 %"} {
		if got := ninesLabel(n); got != want {
			t.Errorf("%d nines are %q, want %q", n, got, want)
		}
	}
}

func TestAxes(t *testing.T) {
	for _, test := range []struct{ low, high float64 }{
		{0.08, 4}, {0, 0}, {0.1, 0.1}, {1, 1}, {0.19, 0.21}, {3, 100_000}, {0.0001, 0.0002}, {5, 5}, {1000, 1000},
	} {
		for _, linear := range []bool{false, true} {
			a := newAxis(test.low, test.high, linear)
			if a.high < test.high || (!linear && a.low > max(test.low, 0.001)) {
				t.Errorf("axis %+v does not hold %v … %v", a, test.low, test.high)
			}
			if len(a.ticks) < 2 || len(a.ticks) > 40 || a.high <= a.low {
				t.Errorf("axis for %+v has ticks %v", test, a.ticks)
			}
			if a.at(a.low) != 0 || a.at(a.high) != 1 || a.at(-1) != 0 || a.at(a.high*2) != 1 {
				t.Errorf("axis %+v misses its ends", a)
			}
		}
	}
}

func TestMillis(t *testing.T) {
	for v, want := range map[float64]string{0: "0", 0.05: "50 µs", 1: "1 ms", 20: "20 ms", 2000: "2 s", 0.3: "300 µs"} {
		if got := millis(v); got != want {
			t.Errorf("%v prints as %q, want %q", v, got, want)
		}
	}
}

func TestFollowsDarkMode(t *testing.T) {
	if !strings.Contains(style, "prefers-color-scheme: dark") {
		t.Error("one mode only")
	}
}
