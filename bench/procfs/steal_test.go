package procfs

import "testing"

func TestStolenPercent(t *testing.T) {
	before := parseMachineTicks("cpu  100 0 100 700 50 0 10 40 5 5\ncpu0 1 1 1 1 1 1 1 1 1 1\n")
	after := parseMachineTicks("cpu  150 0 150 790 50 0 10 50 55 5\n")
	if got := after.stolenPercentSince(before); got != 5 {
		t.Errorf("%v %% stolen, want 5", got)
	}
	if got := parseMachineTicks("").stolenPercentSince(machineTicks{}); got != 0 {
		t.Errorf("%v %% stolen without /proc", got)
	}
}
